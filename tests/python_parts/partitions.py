"""Partitions for the tests."""

import os

import numpy
import starling


class Shuffled(starling.Partition):
    def __init__(self, first=1):
        self.first = first

    def assign(self, examples, labels, groups, workers, random):
        return numpy.split(random.permutation(examples), self.first + numpy.arange(workers - 1))


class ByClass(starling.Partition):
    def assign(self, examples, labels, groups, workers, random):
        assert groups is None
        return {rank: numpy.flatnonzero(labels % workers == rank) for rank in range(workers)}


class Unseeded(Shuffled):
    def assign(self, examples, labels, groups, workers, random):
        own = numpy.random.default_rng(list(os.urandom(16)))
        return super().assign(examples, labels, groups, workers, own)
