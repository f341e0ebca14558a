pods: 3
image: lifeboat.test/nats:1
namePrefix: ""
readinessPath: /healthz
hasVolumes: true
# These are merged into the server configuration, and into the spec of each kind of object.
config:
  merge: {}
claim: {}
container: {}
pod: {}
service: {}
statefulSet: {}
# More lines of the server configuration, and more objects.
lines: ""
objects: []
