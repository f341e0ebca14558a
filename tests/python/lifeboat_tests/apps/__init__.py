"""Applications that the drills of the tests run."""
