"""Starts the site's peer, and answers its requests."""
