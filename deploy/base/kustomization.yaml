# The operator, without permissions in the namespaces that it serves: overlays/namespaced adds them.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: cinderbank-system
images:
- name: cinderbank
  newName: localhost/cinderbank  # the repository from which your cluster pulls
resources:
- namespace.yaml
- service-account.yaml
- deployment.yaml
- service.yaml
- jobs-and-lease.yaml
