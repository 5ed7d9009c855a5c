"""Stands in for spm_train, spm_export_vocab and spm_encode, which pip's sentencepiece lacks.

The arguments are the program's name and its flags.
"""

import sys

try:
    import sentencepiece
except ImportError:
    sys.exit(127)  # kNoModule in sentencepiece.cc


def run(program: str, flags: dict[str, str]) -> None:
    if program == "spm_train":
        sentencepiece.SentencePieceTrainer.train(**flags)
        return
    model = sentencepiece.SentencePieceProcessor(model_file=flags["model"])
    out = sys.stdout.buffer
    if program == "spm_export_vocab":
        for i in range(len(model)):
            out.write(f"{model.id_to_piece(i)}\t0\n".encode())
    else:
        with open(flags["input"], "rb") as lines:
            for line in lines:
                ids = model.encode(line.rstrip(b"\n"), add_eos=True)
                out.write(" ".join(map(str, ids)).encode() + b"\n")


try:
    run(sys.argv[1], dict(flag[2:].split("=", 1) for flag in sys.argv[2:]))
except Exception as error:
    sys.exit(str(error))
