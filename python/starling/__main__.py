"""`python -m starling` is the command `starling`."""

from starling._cli._launcher import main

main()
