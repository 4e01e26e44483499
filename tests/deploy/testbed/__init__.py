"""Container engines and Kubernetes clusters that the deployment tests start for themselves."""
