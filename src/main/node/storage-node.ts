/**
 * One storage node as a process: drivers, disks, ports, signals.
 *
 * Disks are opened before the ports, so that a locked or foreign directory is one line and no half-started node. A disk
 * that cannot be read, or takes long to open, does not keep the others from serving (storage-disks.ts). SIGTERM and SIGINT,
 * from the first moment on: goodbye to meta, disks closed in order, exit within ten seconds; SIGKILL is always safe.
 */

import { PassingSet } from '../../base/churn-map.ts'
import type { StorageConfig } from '../../config/types.ts'
import { createCommand } from '../../drivers/system/command.ts'
import { asStoreError, type StoreError } from '../../model/errors.ts'
import { createStorageNode } from '../../storage/storage.ts'
import { createNodeEnv } from '../compose.ts'
import { listenNode, type NodePorts, stopNode } from './listen.ts'
import { type DisksEnv, openDisks } from './storage-disks.ts'

/** From when a node is to end until it does, whatever its disks do; closing them in order takes most of it at most. */
const endMs = 9000

/** The advertised addresses; a configured port of 0 is replaced by the one that was found. */
function advertised(config: StorageConfig, ports: NodePorts): readonly string[] {
  if (config.advertise.length === 0) return [ports.address]
  return config.advertise.map((address) => address.replace(/:0$/, `:${ports.port}`))
}

/**
 * Node.js waits for every file operation before it exits, and one of a disk that hangs may never return: ends the process when one
 * does not within `endMs` from `sinceMs` on.
 */
async function endHung({ clock, log, underWay }: DisksEnv, sinceMs: number, why: string): Promise<void> {
  const begun = [...underWay]
  const hangs = (): boolean => begun.some((io) => underWay.has(io))
  while (hangs()) {
    if (clock.monotonicMs() - sinceMs >= endMs) {
      log.warn('a hung I/O ends the process', { why })
      process.kill(process.pid, 'SIGKILL')
    }
    await new Promise<void>((resolve) => clock.after(20, resolve))
  }
}

/**
 * Runs one storage node; resolves when it was `stopped` by a signal. Rejects with PORT_IN_USE, LOCKED, WRONG_CLUSTER,
 * INCOMPATIBLE_VERSION, CORRUPT, IO or USAGE when it cannot start or go on.
 */
export async function runStorageNode(
  config: StorageConfig,
  stopped: Promise<NodeJS.Signals>,
  drillFaults?: string,
): Promise<void> {
  const env = {
    ...(await createNodeEnv({ role: 'storage', fields: { by: config.id } })),
    underWay: new PassingSet<object>(),
  }
  const opening = openDisks(env, config, drillFaults)
  opening.catch(() => undefined)
  const opened = await Promise.race([opening, stopped]).catch(async (error: unknown) => {
    await endHung(env, env.clock.monotonicMs(), asStoreError(error, 'open the disks').message)
    throw error
  })
  if (typeof opened === 'string') {
    // It may go on for minutes. Nothing is served yet, and a start that is cut off leaves what a crash leaves.
    env.log.info('storage node stops before its disks are open', { why: opened })
    await endHung(env, env.clock.monotonicMs(), opened)
    return
  }
  const { engines, faults, late, machine } = opened
  let fail: (error: StoreError) => void = () => undefined
  const fatal = new Promise<StoreError>((resolve) => {
    fail = resolve
  })
  const { healthCommand, healthIntervalMs: intervalMs } = config
  const check = healthCommand === undefined ? undefined : { command: createCommand(healthCommand), intervalMs }
  const cpuUs = (): number => {
    const { user, system } = process.cpuUsage()
    return user + system
  }
  const node = createStorageNode(env, engines, { ...config, faults, late, machine, check, cpuUs }, (error) =>
    fail(error),
  )
  env.metrics.onScrape(() => node.samples())
  let ports: NodePorts
  try {
    ports = await listenNode(
      config.listen,
      env,
      (server) => node.bind(server),
      () => node.notReady(),
      () => engines.find(({ clusterId }) => clusterId !== undefined)?.clusterId,
    )
  } catch (error) {
    await node.stop()
    await env.net.close()
    throw error
  }
  const addresses = advertised(config, ports)
  env.log.info('storage node listens', {
    address: ports.address,
    http: ports.admin.port,
    advertise: addresses.join(','),
  })
  node.start(addresses)
  const end = await Promise.race([stopped, fatal])
  const endedMs = env.clock.monotonicMs()
  env.log.info('storage node stops', { why: typeof end === 'string' ? end : end.message })
  ports.server.setServing(false)
  await stopNode(env, ports, () => node.stop())
  await endHung(env, endedMs, typeof end === 'string' ? end : end.message)
  if (typeof end !== 'string') throw end
  env.log.info('storage node stopped')
}
