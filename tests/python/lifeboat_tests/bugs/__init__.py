"""Small services with known mistakes, for `lifeboat drill service`."""
