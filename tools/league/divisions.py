"""The divisions, their rows and their search spaces.

A change here outdates the results that it touches. Do not change a row because of its result.
"""

import dataclasses

from tools.league import arrays
from tools.league.definition import Division, Knob, Row, Task

ADAM = "{name: 'adam' config {lr: LR}}"
SGD = "{name: 'sgd' config {lr: LR momentum: 0.9}}"

TEXT = Task(
    "text",
    "tasks/text.textproto",
    steps=2048,
    batch=16,
    metric="loss",
    optimizer=ADAM,
    lr=0.003,
    spread=5,
    shapes=("model={name: 'gpt2' config {vocabulary: 50257 context: 1024}}",),
)  # 124 M
IID = Task(
    "iid",
    "tasks/images.textproto",
    steps=2048,
    batch=32,
    metric="accuracy",
    optimizer=SGD,
    lr=0.03,
    spread=5,
    shapes=(
        "model={name: 'resnet' config {stem: CIFAR width: 16 blocks: [3, 3, 3]}}",  # ResNet-20
        "dataset={name: 'synthetic_classification' config {shape: [3, 32, 32] "
        "train_examples: 1024 validation_examples: 10 test_examples: 10}}",
        "partition={name: 'iid'}",
    ),
)
NON_IID = dataclasses.replace(
    IID,
    name="non_iid",
    file="tasks/arrays.textproto",
    write_data=arrays.write,
    set=("dataset.config.group_by=skewed.npy",),
)
TROUBLE = dataclasses.replace(
    NON_IID,
    name="trouble",
    slow_worker="worker: 2 factor: 2",
    set=("dataset.config.group_by=in_turn.npy", "dataset.config.field[1].train=wrong_y.npy"),
)

BETA1 = Knob("optimizer.config.beta1", 0.7, 0.95)
ORDER = Knob("algorithm.config.order", values=("AWC", "ATC"))
OUTER_LR = Knob("algorithm.config.outer_lr", 0.3, 1.2)
OUTER = (OUTER_LR, Knob("algorithm.config.outer_momentum", 0, 0.9))


def gamma(low: float, high: float = 1) -> Knob:
    return Knob("mixing.gamma", low, high, log=True)


def controls(task: Task) -> tuple[Row, ...]:
    knobs = (BETA1,) if "adam" in task.optimizer else ()
    never = (f"mixing.every_steps={task.steps + 1}",)
    return Row("allreduce", knobs=knobs), Row("no_exchange", "local_sgd", "", knobs, never)


def plain_gossip(name: str, recipe: str, price: str, *knobs: Knob, steps: int = 1) -> Row:
    """Returns the twin that has only the topology and the interval of a recipe."""
    return Row(
        f"gossip.{name}",
        recipe,
        price,
        (ORDER, *knobs),
        ("algorithm={name: 'gossip'}", f"mixing={{every_steps: {steps}}}"),
    )


def with_plain_sgd(task: Task, *rows: Row) -> list[Row]:
    """Returns rows whose algorithms refuse SGD's momentum, after their twin."""
    twin = Row("allreduce.no_momentum")
    return [
        dataclasses.replace(
            row,
            optimizer=task.optimizer.replace(" momentum: 0.9", ""),
            lr=row.lr or 5 * task.lr,
            twins=() if row is twin else (twin.name,),
        )
        for row in (twin, *rows)
    ]


def compressed(task: Task, *knobs: Knob) -> tuple[Row, ...]:
    return (
        Row(
            "powersgd",
            price="rank 2",
            knobs=knobs,
            set=(f"algorithm.config.start_step={task.steps // 100}",),
        ),
        Row("quantized_allreduce", price="4 bits", knobs=knobs),
        Row("qsgd", price="4 bits", knobs=knobs),
        Row("ef_sign_sgd", price="1 bit", knobs=knobs),
        Row("top_k_sgd", price="1 %", knobs=knobs),
    )


def rare_exchanges(task: Task) -> tuple[Row, ...]:
    h, every = f"H {task.interval}", (f"mixing.every_steps={task.interval}",)
    fragments = 4 if task.interval % 4 == 0 else 5
    turn = task.interval // fragments
    muon = (
        "{name: 'muon' config {lr: LR form: MULOCO rest {name: 'adam' config {lr: "
        f"{task.lr:g}}}}}}}}}"
    )
    return (
        *controls(task),
        Row("local_sgd", "", h, (BETA1,), every),
        Row("diloco", "", h, OUTER, every),
        Row(
            "sparseloco",
            "",
            h + ", top 64 per tile in 2 bits",
            (OUTER_LR, Knob("mixing.memory", 0.85, 0.99)),
            every,
        ),
        Row(
            "allreduce.muon",
            optimizer=muon,
            lr=7 * task.lr,
            knobs=(Knob("optimizer.config.momentum", 0.5, 0.95),),
        ),
        Row("muloco", "", h, OUTER, every, muon, 7 * task.lr, twins=("allreduce.muon",)),
        Row(
            "streaming_diloco",
            "",
            f"{h}, {fragments} fragments",
            OUTER,
            (
                f"mixing.every_steps={turn}",
                f"algorithm.config.fragments={fragments}",
                f"algorithm.config.delay={min(2, turn - 1)}",
            ),
        ),
        Row("eager_diloco", "", h, OUTER, every),
        plain_gossip("pairs", "noloco", h + ", 1 random peer", BETA1, steps=task.interval),
        Row("noloco", "", h + ", 1 random peer", OUTER, every, twins=("gossip.pairs",)),
        plain_gossip("two_peers", "gasloc", h + ", 2 random peers", BETA1, steps=task.interval),
        Row("gasloc", "", h + ", 2 random peers", OUTER, every, twins=("gossip.two_peers",)),
        Row("alone", price="1 worker", knobs=(BETA1,), set=("workers=1",)),
    )


def every_step(task: Task) -> tuple[Row, ...]:
    sign = "{name: 'sign_sgd' config {lr: LR}}"
    accum = "{name: 'accum_adam' config {lr: LR window: 4}}"  # with the authors' beta1 of 0.9
    shorter = Knob(BETA1.path, 0.5, 0.9)  # The window lengthens the momentum's memory.
    d_adam = "{name: 'adam' config {lr: LR eps: 1e-3 bias_correction: false}}"
    return (
        *controls(task),
        Row("gossip", price="ring", knobs=(ORDER, BETA1)),
        *compressed(task, BETA1),
        Row(
            "allreduce.sign",
            optimizer=sign,
            lr=task.lr / 2,
            knobs=(Knob("optimizer.config.momentum", 0, 0.95),),
        ),
        Row(
            "demo",
            price="32 of 4,096",
            optimizer=sign,
            lr=task.lr / 2,
            twins=("allreduce.sign",),
            knobs=(Knob("mixing.memory", values=("0.9", "0.99", "0.999")),),
        ),
        plain_gossip("complete", "sparta", "complete graph", BETA1),
        Row("sparta", price="1 %", knobs=(ORDER, BETA1), twins=("gossip.complete",)),
        Row("allreduce.accum_adam", knobs=(shorter,), optimizer=accum),
        plain_gossip("aer", "gossip_accum_adam", "AER", BETA1),
        Row(
            "gossip_accum_adam",
            price="AER",
            knobs=(ORDER, shorter),
            optimizer=accum,
            twins=("allreduce.accum_adam", "gossip.aer"),
        ),
        Row("allreduce.d_adam", knobs=(BETA1,), optimizer=d_adam),
        Row(
            "d_adam",
            price="ring, H 2",
            knobs=(ORDER, BETA1),
            optimizer=d_adam,
            twins=("allreduce.d_adam", "gossip"),
        ),
        Row(
            "cd_adam",
            price="ring, H 2, 10 %",
            knobs=(gamma(0.1), BETA1),
            optimizer=d_adam,
            twins=("allreduce.d_adam", "gossip"),
        ),
    )


def non_iid(task: Task) -> tuple[Row, ...]:
    ring = ("gossip",)
    plain = with_plain_sgd(
        task,
        Row("d2", price="ring", knobs=(ORDER, gamma(0.4, 0.95))),
        Row(
            "qg_dsgdm",
            price="ring",
            knobs=(Knob("algorithm.config.beta", 0.5, 0.95),),
            lr=2 * task.lr,
        ),
    )
    return (
        *controls(task),
        Row("gossip", price="ring", knobs=(ORDER,)),
        Row("gossip_pga", price="ring; every 8th round global", knobs=(ORDER,)),
        plain[0],
        *(dataclasses.replace(row, twins=row.twins + ring) for row in plain[1:]),
        Row("gradient_tracking", price="ring", knobs=(ORDER,), lr=task.lr / 3, twins=ring),
        Row(
            "compressed_dsgt",
            price="ring, 4 bits",
            knobs=(ORDER, gamma(0.4)),
            lr=task.lr / 3,
            twins=ring,
        ),
        Row(
            "gossip.sun",
            "mc_dsgt",
            "sun, 4 rounds per 4 batches",
            (ORDER,),
            ("algorithm={name: 'gossip' config {order: ATC}}",),
            accumulate=4,
        ),
        Row(
            "mc_dsgt",
            price="sun, 4 rounds per 4 batches",
            knobs=(ORDER,),
            accumulate=4,
            twins=("gossip.sun",),
        ),
        Row("sgp", price="1 random peer", lr=task.lr / 3),
        Row("sgp.exponential", price="exponential graph", set=("topology={name: 'exponential'}",)),
        Row("quantized_push_sum", price="exponential graph, 4 bits", twins=("sgp.exponential",)),
        Row("choco_sgd", price="ring, 1 %", knobs=(ORDER, gamma(0.02, 0.4)), twins=ring),
        Row("consensus_control", price="ring, 1/4 of gossip's distance", twins=ring),
    )


def iid(task: Task) -> tuple[Row, ...]:
    h, every = f"H {task.interval}", (f"mixing.every_steps={task.interval}",)
    slow = (Knob("algorithm.config.alpha", 0.3, 1.2), Knob("algorithm.config.beta", 0, 0.9))
    return (
        *controls(task),
        Row("alone", price="1 worker", set=("workers=1",)),
        Row("gossip", price="ring", knobs=(ORDER,)),
        Row("local_sgd", "", h, (), every),
        *with_plain_sgd(task, Row("slowmo", "", h, slow, every)),
        Row(
            "post_local_sgd",
            "",
            h + " in the second half",
            (),
            (*every, f"algorithm.config.start_step={task.steps // 2}"),
        ),
        # The intervals follow the optimizer's own rate. Tuning a group's leaves them as they are.
        Row(
            "qsr",
            price="H from 4 up",
            rate="param_group[0].lr",
            set=(
                f"mixing.qsr_alpha={2 * task.lr:g}",
                f"param_group=[{{match: '*' lr: {task.lr:g}}}]",
            ),
        ),
        plain_gossip("one_peer_ring", "dsgd_ac", "one-peer ring"),
        Row("dsgd_ac", price="one-peer ring", knobs=(ORDER,), twins=("gossip.one_peer_ring",)),
        Row("ist", "", h, (), every),
        Row("low_bandwidth", price="H 2, 2 bits"),
        Row("slow_link", price="H 2, 2 bits"),
        *compressed(task),
    )


def trouble(task: Task) -> tuple[Row, ...]:
    h, every = f"H {task.interval}", (f"mixing.every_steps={task.interval}",)
    ad_psgd = Row("ad_psgd", price="ring", twins=("gossip",))
    swarm = Row("swarm_sgd", price="hypercube, H 4", twins=("gossip.hypercube",))
    gossip = Row("gossip", price="ring")

    def timed(network: str, *rows: Row) -> list[Row]:
        return [
            dataclasses.replace(row, name=f"{row.name}.{network}", network=network, rival="diloco")
            for row in rows
        ]

    return (
        *controls(task),
        dataclasses.replace(gossip, knobs=(ORDER,)),
        Row("diloco", "", h, OUTER, every, lr=task.lr / 3),  # The outer step multiplies the rate.
        Row("edit", "", h, OUTER, every, lr=task.lr / 3),
        plain_gossip("hypercube", "swarm_sgd", "hypercube, H 4", steps=4),
        *timed("fast", ad_psgd, swarm),
        # On the fast network these two take about diloco's seconds anyway.
        *timed("slow", Row("allreduce"), gossip, ad_psgd, swarm),
    )


# The cheapest first, which is the order of training.
DIVISIONS = (
    Division(
        "iid",
        "IID data",
        "The images are split over the workers at random. `ist` leaves each worker eight "
        "hidden neurons, where the method is meant for thousands.",
        IID,
        iid(IID),
    ),
    Division(
        "non_iid",
        "Non-IID data",
        "The images are split by one draw of Dirichlet label skew (0.1).",
        NON_IID,
        non_iid(NON_IID),
    ),
    Division(
        "trouble",
        "A straggler and wrong labels",
        "The images are IID. One worker computes at half speed, and another has 9 - y for "
        "each label y.\nRows that end in `.fast` or `.slow` train on that network for as many "
        "seconds as `diloco` takes there, whatever their steps.",
        TROUBLE,
        trouble(TROUBLE),
    ),
    Division(
        "rare_exchanges",
        "Rare exchanges",
        "These methods train on the text, and take many local steps between exchanges.",
        TEXT,
        rare_exchanges(TEXT),
    ),
    Division(
        "every_step",
        "An exchange in every step",
        "These methods train on the text, with the same controls. AER is the alternating "
        "exponential ring.",
        TEXT,
        every_step(TEXT),
    ),
)
