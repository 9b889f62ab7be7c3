"""Watches the other objects of a user's loop: its optimizer, its data and its options."""
