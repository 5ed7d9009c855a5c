"""Compares two sites' rate through a relay with the direct one, on links of 100 Mbit/s."""

import dataclasses

from tests.netcluster import lab, sites
from tests.sites.rates import measure

if __name__ == "__main__":
    sites.isolate()
    twice_as_far = dataclasses.replace(lab.FAR, delay=2 * lab.FAR.delay)
    measure("direct", sites.Sites(2, twice_as_far), "--store=embedded")
    measure("relay halfway", lab.Lab(2, lab.FAR), "--relay=" + lab.RELAY)
    measure("relay 150 ms from each", lab.Lab(2, twice_as_far), "--relay=" + lab.RELAY)
