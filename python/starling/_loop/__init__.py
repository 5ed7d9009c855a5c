"""Training in a script's own loop: starling.DataParallel and starling.Optimizer."""
