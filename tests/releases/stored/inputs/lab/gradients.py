"""A module that no config names."""


def halved(gradient):
    return gradient / 2
