apiVersion: v1
kind: Secret
metadata:
  name: nats-login
stringData:
  password: never-printed
---
apiVersion: jetstream.nats.io/v1beta2
kind: Stream
metadata:
  name: orders
spec:
  name: ORDERS
  subjects: ["orders.*.>", "returns.*"]
  storage: file
  maxAge: 1h30m
  maxBytes: 5497558138880
  placement:
    cluster: production
    tags: [ssd]
  preventDelete: true
---
apiVersion: jetstream.nats.io/v1beta2
kind: Consumer
metadata:
  name: billing
spec:
  streamName: ORDERS
  durableName: billing
  filterSubjects: ["orders.eu.paid.*", "returns.eu"]
  ackPolicy: explicit
  ackWait: 2s
  maxDeliver: 5
  maxAckPending: 10
  maxRequestBatch: 5
  maxRequestExpires: 200ms
---
apiVersion: jetstream.nats.io/v1beta2
kind: Consumer
metadata:
  name: dashboard
spec:
  streamName: ORDERS
  durableName: dashboard
  deliverSubject: dashboard.orders
  deliverPolicy: lastPerSubject
  filterSubject: orders.>
  flowControl: true
  heartbeatInterval: 1s
---
apiVersion: jetstream.nats.io/v1beta2
kind: Stream
metadata:
  name: recent
spec:
  name: RECENT
  storage: file
  maxMsgs: 20
  mirror:
    name: ORDERS
    filterSubject: orders.us.>
---
apiVersion: jetstream.nats.io/v1beta2
kind: Stream
metadata:
  name: hub
spec:
  name: HUB
  mirror:
    name: ORDERS
    externalApiPrefix: $JS.hub.API
---
apiVersion: jetstream.nats.io/v1beta2
kind: KeyValue
metadata:
  name: settings
spec:
  bucket: settings
  history: 2
---
apiVersion: jetstream.nats.io/v1beta2
kind: ObjectStore
metadata:
  name: invoices
spec:
  bucket: invoices
