apiVersion: v2
name: sluice
description: A replicated, versioned, real-time object store that runs its users' code inside itself
type: application
version: 0.8.0
appVersion: 0.8.0
kubeVersion: ">=1.27.0-0"
keywords: [storage, object-store, streaming, lambda]
