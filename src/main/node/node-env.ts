/** Creates the drivers and the security of a node's process. */

import { createNodeClock } from '../../drivers/system/clock.ts'
import { createJsonLog } from '../../drivers/telemetry/log-json.ts'
import { countingDenials, securitySamples } from '../../telemetry/security-metrics.ts'
import { TaskRegistry } from '../../telemetry/task-registry.ts'
import { createNodeEnv, type NodeEnv } from '../compose.ts'
import { type OpenSecurity, openSecurity, type SecuritySetup } from './node-security.ts'

/** What a node command knows about security before it has read any file. */
export interface SecurityOptions extends Pick<SecuritySetup, 'config' | 'environment'> {
  /** The node runs inside `holdfast up --single`, which must end when its terminal closes. */
  readonly sharesProcess?: boolean | undefined
}

export interface SecuredEnv extends NodeEnv, Pick<SecurityOptions, 'sharesProcess'> {
  /** What the node's ports need, beyond the `security` of its services. */
  readonly transport?: Pick<OpenSecurity, 'server' | 'metricsToken' | 'adminHost' | 'close'>
}

/** Rejects as `openSecurity` does. */
export async function createSecuredEnv(setup: SecuritySetup & SecurityOptions): Promise<SecuredEnv> {
  const fields = { by: setup.id }
  const log = createJsonLog({ level: 'info', fields })
  for (const warning of setup.config.warnings) log.warn('configuration warning', { warning })
  const clock = createNodeClock()
  const tasks = new TaskRegistry(clock)
  const security = await openSecurity({ clock, log, tasks }, setup)
  // Without a certificate there is nothing to reload, and SIGHUP ends the process.
  // oxlint-disable-next-line typescript/no-floating-promises -- nothing awaits this callback
  if (security.server !== undefined && setup.sharesProcess !== true) process.on('SIGHUP', () => void security.reload())
  const role = setup.kind === 'storage' ? 'storage' : 'meta'
  const env = await createNodeEnv({ role, fields, tasks, clientSecurity: security.client })
  env.metrics.onScrape(() => securitySamples(security.node))
  const audit = countingDenials(security.node.audit, env.metrics)
  return {
    ...env,
    security: { ...security.node, audit },
    transport: security,
    sharesProcess: setup.sharesProcess === true,
  }
}
