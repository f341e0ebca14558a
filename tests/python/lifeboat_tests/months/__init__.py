"""Ordinary months of a healthy cluster, each followed by a day with a real loss."""
