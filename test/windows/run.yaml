name: windows
model: { layers: 1, width: 32, heads: 2, context: 16 }
batch: 2
steps: 20
heartbeat: { timeout: 60 }
