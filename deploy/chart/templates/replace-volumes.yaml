{{- if .Values.replaceClaims }}
{{- if not .Values.persistentVolumes }}
{{- fail "replaceClaims=true needs persistentVolumes=true" }}
{{- end }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cinderbank-replace-volumes:{{ .Release.Namespace }}
  labels: {{- include "cinderbank.labels" . | nindent 4 }}
rules:
- apiGroups: [""]  # retain the old volume of a PVC, and rebind it; restricted by an admission policy
  resources: ["persistentvolumes"]
  verbs: ["patch"]
---
{{ include "cinderbank.bindEverywhere" (list . "cinderbank-replace-volumes") }}
---
{{ include "cinderbank.policy" (list . "cinderbank-replace-volumes" "persistentvolumes" "UPDATE") }}
  # Whoever may change any PersistentVolume can give it to another namespace, or have its data deleted.
  variables:
  - name: annotations
    expression: object.metadata.?annotations.orValue({})
  - name: oldAnnotations
    expression: oldObject.metadata.?annotations.orValue({})
  - name: phase
    expression: oldObject.?status.?phase.orValue('')
  - name: isUnchanged  # as in the dry run that tests this permission
    expression: object.spec == oldObject.spec && variables.annotations == variables.oldAnnotations
  validations:
  - expression: >-
      variables.isUnchanged || has(oldObject.spec.cinder)
      || oldObject.spec.?csi.?driver.orValue('') == 'cinder.csi.openstack.org'
    message: cinderbank may change only PersistentVolumes of Cinder
    reason: Forbidden
  {{- with .Values.namespaces }}
  - expression: >-
      variables.isUnchanged || oldObject.spec.?claimRef.?namespace.orValue('') in {{ toJson . }}
    message: cinderbank may change only PersistentVolumes of the namespaces that it serves
    reason: Forbidden
  {{- end }}
  - expression: >-
      {{- include "cinderbank.sameBut" (list "object.metadata" "oldObject.metadata" "annotations" "managedFields") | nindent 6 }}
      && {{- include "cinderbank.sameBut" (list "variables.annotations" "variables.oldAnnotations" "cinderbank.io/kept-by" "cinderbank.io/reclaim-policy") | nindent 6 }}
      && {{- include "cinderbank.sameBut" (list "object.spec" "oldObject.spec" "persistentVolumeReclaimPolicy" "claimRef") | nindent 6 }}
    message: cinderbank may change only the reclaim policy, the claimRef and its own annotations of a PersistentVolume
    reason: Forbidden
  - expression: >-
      object.spec.persistentVolumeReclaimPolicy == oldObject.spec.persistentVolumeReclaimPolicy
      || object.spec.persistentVolumeReclaimPolicy == 'Retain'
      || (variables.phase == 'Bound' && 'cinderbank.io/reclaim-policy' in variables.oldAnnotations
      && object.spec.persistentVolumeReclaimPolicy == variables.oldAnnotations['cinderbank.io/reclaim-policy'])
    message: cinderbank may set the reclaim policy only to Retain, or that of a Bound PersistentVolume back to what it was
    reason: Forbidden
  - expression: >-
      !has(oldObject.spec.claimRef) ? !has(object.spec.claimRef) : has(object.spec.claimRef) && (
      object.spec.claimRef == oldObject.spec.claimRef
      || (variables.phase == 'Released' && 'cinderbank.io/kept-by' in variables.oldAnnotations
      && !has(object.spec.claimRef.uid) && !has(object.spec.claimRef.resourceVersion)
      && {{- include "cinderbank.sameBut" (list "object.spec.claimRef" "oldObject.spec.claimRef" "uid" "resourceVersion") | nindent 6 }})
      || (!has(oldObject.spec.claimRef.uid) && 'cinderbank.io/kept-by' in variables.oldAnnotations
      && object.spec.persistentVolumeReclaimPolicy == 'Retain'
      && {{- include "cinderbank.sameBut" (list "object.spec.claimRef" "oldObject.spec.claimRef" "uid") | nindent 6 }}))
    message: >-
      cinderbank may only free a Released PersistentVolume that it has retained, for a PVC of the same namespace and name, or
      revert that change
    reason: Forbidden
---
{{ include "cinderbank.policy" (list . "cinderbank-replace-claims" "persistentvolumeclaims" "UPDATE") }}
  validations:
  - expression: >-
      object.spec == oldObject.spec
      && {{- include "cinderbank.sameBut" (list "object.metadata" "oldObject.metadata" "finalizers" "managedFields") | nindent 6 }}
      && object.metadata.?finalizers.orValue([]).filter(each, each != 'cinderbank.io/swap')
      == oldObject.metadata.?finalizers.orValue([]).filter(each, each != 'cinderbank.io/swap')
    message: cinderbank may change only its own finalizer of a PersistentVolumeClaim
    reason: Forbidden
---
{{ include "cinderbank.policy" (list . "cinderbank-replace-pods" "pods" "DELETE") }}
  validations:
  # Its own namespace has the Pods of its Jobs.
  - expression: >-
      request.namespace == request.userInfo.username.split(':')[2]
      || oldObject.spec.?volumes.orValue([]).exists(each, has(each.persistentVolumeClaim))
    message: cinderbank may delete only Pods that use a PersistentVolumeClaim
    reason: Forbidden
{{- end }}
