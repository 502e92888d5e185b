# No value is set. In helm/golden, a placeholder stands for the generated token, keys and certificates.
{}
