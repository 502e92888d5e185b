# A cluster in the middle of its move to TLS, with certificates in existing Secrets. Clients need a certificate too.
clusterToken:
  value: a-token-for-tests-only
tls:
  nodes:
    source: secrets
    mode: prefer
    hostSecrets: [first-host, second-host, third-host]
    caBundle: {configMap: node-trust}
    gatewaySecret: gateway-as-node
  clients:
    source: secrets
    secret: gateway-as-server
    acceptPlain: true
    clientCaSecret: client-ca
    testSecret: test-client
