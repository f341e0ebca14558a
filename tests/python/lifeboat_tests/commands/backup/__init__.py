"""The cases of `backup`, once and continuously."""
