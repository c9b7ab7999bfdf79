apiVersion: v2
name: facteur
description: Distributed IMAP and LMTP mail server with Raft-replicated storage
type: application
version: 0.7.0
appVersion: "0.7.0"
# "-0" admits the pre-release version suffixes that managed clusters report.
kubeVersion: ">=1.28.0-0"
keywords: [mail, imap, lmtp, raft]
