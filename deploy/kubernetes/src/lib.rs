//! Creates clusters on Kubernetes and runs workers as pods.
