"""Writes and reads what a site keeps in its directory."""
