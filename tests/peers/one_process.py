"""Gossip SGD on a ring as a researcher would write it in one PyTorch process."""

import copy

import torch
from torch.nn import functional

BATCH, LR = 16, 0.01


class Ring:
    """Keeps the parameters and gradients of all workers as the rows of two matrices."""

    def __init__(self, net, data, workers):
        self.net, self.workers = net, workers
        self.images, self.labels = data.tensors
        self.x = torch.cat([p.detach().flatten() for p in net.parameters()]).repeat(workers, 1)
        self.g = torch.zeros_like(self.x)
        places = torch.arange(workers)
        near = ((places[:, None] - places + 1) % workers <= 2).float()
        self.weights = (near / near.sum(1, keepdim=True)).to_sparse_csr()

    def tensors(self, vectors):
        views, offset = {}, 0
        for name, parameter in self.net.named_parameters():
            part = vectors.narrow(-1, offset, parameter.numel())
            views[name] = part.view(*vectors.shape[:-1], *parameter.shape)
            offset += parameter.numel()
        return views

    def step(self):
        self.compute(torch.randint(len(self.labels), (self.workers, BATCH)))
        self.x.copy_(self.g.addmm_(self.weights, self.x, beta=-LR))


class Loop(Ring):
    """One module after the other."""

    def __init__(self, net, data, workers):
        super().__init__(net, data, workers)
        self.nets = [copy.deepcopy(net) for _ in range(workers)]
        for own, x, g in zip(self.nets, self.x, self.g, strict=True):
            values, gradients = self.tensors(x), self.tensors(g)
            for name, parameter in own.named_parameters():
                parameter.data, parameter.grad = values[name], gradients[name]

    def compute(self, examples):
        for net, g, rows in zip(self.nets, self.g, examples, strict=True):
            g.zero_()
            images, labels = self.images.index_select(0, rows), self.labels.index_select(0, rows)
            functional.cross_entropy(net(images), labels).backward()


class Vmap(Ring):
    """torch.func.vmap over `chunk` workers at a time."""

    def __init__(self, net, data, workers, chunk):
        super().__init__(net, data, workers)
        self.chunks = [slice(first, first + chunk) for first in range(0, workers, chunk)]
        self.views = [(self.tensors(self.x[c]), self.tensors(self.g[c])) for c in self.chunks]
        self.gradients = torch.func.vmap(torch.func.grad(self.loss))

    def loss(self, parameters, images, labels):
        logits = torch.func.functional_call(self.net, parameters, (images,))
        return functional.cross_entropy(logits, labels)

    def compute(self, examples):
        for chunk, (x, g) in zip(self.chunks, self.views, strict=True):
            rows = examples[chunk]
            for name, gradient in self.gradients(x, self.images[rows], self.labels[rows]).items():
                g[name].copy_(gradient)
