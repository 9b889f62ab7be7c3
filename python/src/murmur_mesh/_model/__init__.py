"""Finds what of a user's model travels, and what else decides its output."""
