# The rights for `drill run --runtime kubernetes` and `drill sweep`. Apply this file, and bind the role:
#
#   kubectl create clusterrolebinding lifeboat-drills --clusterrole lifeboat-drills --user NAME
#
# Each drill has a new namespace, and a role can't be limited to names with a prefix. So this role can delete any namespace,
# and become its admin. Grant it in a test cluster, or only to logins that you trust like an administrator.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: lifeboat-drills
rules:
  - apiGroups: [""]
    resources: [namespaces]
    verbs: [create, get, list, patch, delete]
  # To refuse a claim that could get an existing volume.
  - apiGroups: [""]
    resources: [persistentvolumes]
    verbs: [list]
  - apiGroups: [storage.k8s.io]
    resources: [storageclasses]
    verbs: [list]
  # To confine the namespace, and to create the login of Helm and of your scripts.
  - apiGroups: [""]
    resources: [resourcequotas, serviceaccounts]
    verbs: [create]
  - apiGroups: [""]
    resources: [serviceaccounts/token]
    resourceNames: [lifeboat]
    verbs: [create]
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: [create]
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [rolebindings]
    verbs: [create]
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [clusterroles]
    resourceNames: [admin]
    verbs: [bind]
