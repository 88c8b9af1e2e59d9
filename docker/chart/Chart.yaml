apiVersion: v2
name: quorate
description: A drop-in Redis that stays writable when nodes fail
type: application
version: 0.15.0
appVersion: 0.15.0
kubeVersion: ">=1.21.0-0"
