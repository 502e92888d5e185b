# TLS only, with certificates that the chart generates. helm/golden has no file for this case.
tls:
  nodes: {source: generated, hostCertificates: 4}
  clients: {source: generated, dnsNames: [rooms.example.org]}
