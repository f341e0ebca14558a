"""The cases of repositories: their incidents and prunes."""
