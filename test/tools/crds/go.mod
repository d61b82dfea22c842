// Pins the modules that contain the CRDs for the Helm chart's custom resources. Nothing is built from this module.
module etclite.test/tools/crds

go 1.26.0

require (
	github.com/cert-manager/cert-manager v1.21.3
	github.com/prometheus-operator/prometheus-operator v0.93.0
)
