/** The defaults of `holdfast s3`, for main/local/embedded-node.ts. */

import type { GatewayFlags } from './settings.ts'

export const gatewayDefaults: GatewayFlags = {
  listen: '127.0.0.1:7480',
  region: 'us-east-1',
  write: 'quorum',
  workers: '1',
  accessLog: 'on',
  drain: '25s',
  drainDelay: '0',
}
