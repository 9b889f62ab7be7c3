"""The arithmetic of `sparse` averaging, on the device that holds the model.

src/exchange/sparse/device-work.ts makes the calls and gives every constant. host-work.ts beside it computes the same
without PyTorch, and explains the algorithm. Nothing here waits for the device, and the number of kernels depends on
the number of shapes, not of tensors.
"""
