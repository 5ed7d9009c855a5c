"""`python -m starling` is the command `starling`."""

from starling._launcher import main

main()
