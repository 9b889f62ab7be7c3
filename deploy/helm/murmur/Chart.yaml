apiVersion: v2
name: murmur
description: A gossip training swarm with its bootstrap node and dashboard, and autoscaled model serving
type: application
version: 0.11.0
kubeVersion: ">=1.30.0-0"
