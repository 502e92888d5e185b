kind: ServiceTemplate
metadata:
  name: greeter
variables:
  - name: url
external:
  url: "{{ url }}"
