/**
 * Objects as Kubernetes stores and prints them. `stored` is the base64 output of the protobuf serializer of
 * k8s.io/apimachinery v0.37.4, and `yaml` is what sigs.k8s.io/yaml, which kubectl uses, printed for the same
 * Go value.
 */

export const deployment = {
  stored: `
azhzAAoVCgdhcHBzL3YxEgpEZXBsb3ltZW50EuUECr8BCgN3ZWISABoEc2hvcCIAKgAyADgEQggI3dPUzQYQAFoKCgNhcHASA3dl
YmIJCgVlbXB0eRIAYg4KB2VuYWJsZWQSA3llc2IcCgRub3RlEhRncsO8w59lCnNlY29uZCBsaW5lCmINCghyZXZpc2lvbhIBNIoB
SQoHa3ViZWN0bBIGVXBkYXRlGgAiCAjd09TNBhAAMghGaWVsZHNWMToeChx7ImY6c3BlYyI6eyJmOnJlcGxpY2FzIjp7fX19QgAS
7wIIABIMCgoKA2FwcBIDd2ViGtQCChwKABIAGgAiACoAMgA4AEIAWgoKA2FwcBIDd2ViErMCCg0KBWNhY2hlEgQSAgoAChQKBmNv
bmZpZxIKmgEHCgUKA3dlYhKqAQoDd2ViEgxuZ2lueDoxLjI3LjMiBi0tcG9ydCIEODA4MCIAKgAyDwoEaHR0cBAAGJA/IgAqAEIf
CgoKA2NwdRIDCgExChEKBm1lbW9yeRIHCgUxMjhNaVIZCg0aCwoHCAAQkD8aABIAEAAYACAAKAAwAFomChoSGAoGL3JlYWR5EgoI
ARAAGgRodHRwGgAiABAAGAAgACgAMABqAHIAgAEAiAEAkAEAogEAEikKB3NpZGVjYXISCmVudm95OjEuMzEqAEIAagByAIABAIgB
AJABAKIBABoAMgBCAEoAUgBYAGAAaAByCRCBgICAgICAEIIBAIoBAJoBAKgBAMIBAMgB9v//////////ASICCgAoADgAGi8IABAA
GAAgACgAMiEKCUF2YWlsYWJsZRIEVHJ1ZSIAKgAyCAjd09TNBhAAOgA4ABoAIgA=`,
  yaml: `apiVersion: apps/v1
kind: Deployment
metadata:
  annotations:
    empty: ""
    enabled: "yes"
    note: |
      grüße
      second line
    revision: "4"
  creationTimestamp: "2026-03-14T09:26:53Z"
  generation: 4
  labels:
    app: web
  managedFields:
  - fieldsType: FieldsV1
    fieldsV1:
      f:spec:
        f:replicas: {}
    manager: kubectl
    operation: Update
    time: "2026-03-14T09:26:53Z"
  name: web
  namespace: shop
spec:
  replicas: 0
  selector:
    matchLabels:
      app: web
  strategy: {}
  template:
    metadata:
      labels:
        app: web
    spec:
      automountServiceAccountToken: false
      containers:
      - args:
        - --port
        - "8080"
        - ""
        image: nginx:1.27.3
        livenessProbe:
          tcpSocket:
            port: 8080
        name: web
        ports:
        - containerPort: 8080
          name: http
        readinessProbe:
          httpGet:
            path: /ready
            port: http
        resources:
          limits:
            cpu: "1"
            memory: 128Mi
      - image: envoy:1.31
        name: sidecar
        resources: {}
      priority: -10
      securityContext:
        runAsUser: 9007199254740993
      volumes:
      - emptyDir: {}
        name: cache
      - configMap:
          name: web
        name: config
status:
  conditions:
  - lastTransitionTime: null
    lastUpdateTime: "2026-03-14T09:26:53Z"
    status: "True"
    type: Available
`,
};

export const event = {
  stored: `
azhzAAoLCgJ2MRIFRXZlbnQSRwoRCgFlEgAaACIAKgAyADgAQgASDgoAEgAaACIAKgAyADoAGgAiACoECgASADIAOgBAAEoAUgoI
3dPUzQYQ4MZbYgByAHoAGgAiAA==`,
  yaml: `apiVersion: v1
eventTime: "2026-03-14T09:26:53.001500Z"
firstTimestamp: null
involvedObject: {}
kind: Event
lastTimestamp: null
metadata:
  name: e
reportingComponent: ""
reportingInstance: ""
source: {}
`,
};

export const node = {
  stored: `
azhzAAoKCgJ2MRIETm9kZRJBChEKAW4SABoAIgAqADIAOABCABIICgASABoAIAAaIhoAMgQKAggAOhQKABIAGgAiACoAMgA6AEIA
SgBSAEICEAEaACIA`,
  yaml: `apiVersion: v1
kind: Node
metadata:
  name: "n"
spec: {}
status:
  daemonEndpoints:
    kubeletEndpoint:
      Port: 0
  images:
  - names: null
    sizeBytes: 1
  nodeInfo:
    architecture: ""
    bootID: ""
    containerRuntimeVersion: ""
    kernelVersion: ""
    kubeProxyVersion: ""
    kubeletVersion: ""
    machineID: ""
    operatingSystem: ""
    osImage: ""
    systemUUID: ""
`,
};

/**
 * Base64 of what `compression.WithCompression` of k8s.io/apiserver v0.38.0 stores, with the algorithm
 * Deflate.
 */
export const compressed = {
  /** From `deployment.stored`. */
  deployment: `
AGs4cwFjrOrDhwVUkLFr1GAcht/vkkvSn63GjwpnKFozSD1oe0kFQ5biIYKCS1GRTia5X3tpc8lHkl49SqE6lU43dxE6iaurINjF
pVO7dnR2c1Uopej7D7zP82wGFegWmZFS1eLQk/SEVVaMBpzX8qdO3wRp2xxLOHrVL5SLNnwEeteyzk/PTgwbq0RapJTUtjmOJ6jJ
A1WPJOLrZHIexRn3pDbiKp4hPS9qltPr5fHX449MFSdF3pvN0pwpniKr5GFapUUuxcMD8YzMza2YkzqTxivVi2p24F59+tbTlLNe
9doL79DMjrsWVooTN9xx18KSVZYmUeWGO7u7u13IXw0LcpL+wXTOGjRDkHBw6YPufx7yS4OmqJlESZ+lLhsEmiYjKfK1dF3SoTCp
Sdo2x/LzZZ3JfD3N34Xegv9oYck15udVUdauHnSCjos2/Buk9+ta2WiNl1200b1LRFqitqRGwqObZAx4UJQjaVLT84MX6cptmnKu
kWnBHi87kLDRwizm0MHqfXJki4zFkqPeSJIlbDh6v66VAxc2WpjFHDrYQIk9gX2BscCRgHxAZpX2OIlKSZwPi1HoLSx5bXSxgRJ7
AvsCY4EjAQc+uniOFbzBW/RRTtjv9y5mfxA4EDgU+CTwXeCH+P3ncsJtEOYQwFm0rjD8ezTxeBilWRRnLPWX5RZfBLGs89OzE8NG
iAAOXPwdAA==`,
  /** From 100,000 times "a", whose length takes three bytes. */
  long: `
AGs4cwFGJZltoI0G7MGBDAAADAQx1vOXWMbxTQsAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA
AAAAAAAAAAAAAAAAAAAAAIBx79iDYxoAAAAAQf1bW8ODAQAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAwFQDAA==`,
  /** From `{"a":1}`, which DEFLATE cannot shrink. */
  verbatim: "AGs4cwC9nv8FeyJhIjoxfQ==",
};
