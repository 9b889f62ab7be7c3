"""What a training loop calls, and what happens around each of its steps."""
