apiVersion: v2
name: holdfast
description: A replicated object store with an S3 gateway
type: application
version: 0.7.0
appVersion: "0.7.0"
kubeVersion: ">=1.27.0-0"
