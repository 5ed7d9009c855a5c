"""An algorithm that imports from its package."""

import starling

from .gradients import halved


class Halved(starling.Algorithm):
    def start(self, w):
        self.mix = w.mixer()

    def step(self, w):
        w.update(halved(w.g))
        self.mix(w.x)
