/** The options that meta nodes and storage nodes share. */

import { type ConfigOption, duration, file, secondMs, text } from './option.ts'

export const listenOption: ConfigOption = {
  name: 'listen',
  type: 'text',
  fallback: undefined,
  required: true,
  value: 'H:P',
  doc: 'gRPC listen address (default port: 7400, for storage 7410); HTTP (health, metrics) is on port + 1000',
}
export const advertiseOption: ConfigOption = {
  name: 'advertise',
  type: 'list',
  form: 'last',
  fallback: undefined,
  value: 'H:P[,H:P]',
  doc: 'addresses at which others reach this node, tried in order; default: the listen address; required if that is a wildcard',
}

export const machineOption: ConfigOption = {
  name: 'machine',
  type: 'text',
  fallback: undefined,
  value: 'NAME',
  doc: 'the physical machine, a failure domain within a zone; default: the host name, and containers of one host count as one machine',
}

export const heartbeatOption = duration(
  'heartbeat',
  '500ms',
  50,
  60 * secondMs,
  'heartbeat interval of storage nodes; up to three times as long when idle',
)

export const securityOptions: readonly ConfigOption[] = [
  {
    name: 'security',
    type: 'text',
    fallback: undefined,
    value: 'MODE',
    doc: 'off (plain text, no checks), permissive (TLS and plain text, for a migration) or required (TLS and credentials); default: required with a certificate, else off',
  },
  file('tls-ca', 'CA certificates to trust, in PEM format'),
  file(
    'tls-cert',
    'certificate of this node, followed by any intermediate CAs; the three files are reloaded when they change',
  ),
  file('tls-key', 'private key of the certificate'),
  file('metrics-token-file', 'file with a bearer token that /metrics then requires, over HTTPS'),
  text('admin-host', 'HOST', 'address for /livez, /readyz and /metrics; default: that of --listen'),
  file(
    'audit-log',
    'file for the audit log, or - for the log of the node; default: audit.log in the data directory of a meta node, - for a storage node, none in security mode off',
  ),
  {
    name: 'audit-data',
    type: 'switch',
    fallback: 'off',
    value: 'on|off',
    doc: 'record successful data calls in the audit log too, besides admin calls and denials',
  },
]
