/**
 * Runs a storage node as a process. Disks open before the ports (storage-disks.ts), so a locked or foreign directory
 * gives one error and no half-started node. On SIGTERM or SIGINT, even during startup, the node notifies meta, closes
 * its disks and exits within ten seconds. SIGKILL is always safe.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import type { StorageConfig } from '../../config/types.ts'
import { areIndexesIsolated } from '../../drivers/leveldb/thread/factory.ts'
import { watchDrives } from '../../drivers/drives/drive-watch.ts'
import { createCommand } from '../../drivers/system/command.ts'
import { asStoreError, type StoreError } from '../../model/errors.ts'
import { noDiskReason } from '../../storage/disks.ts'
import { BackupDisk } from '../../server/backups/disk.ts'
import { serveNewestBackup } from '../../server/restore/other-machines.ts'
import { createStorageNode } from '../../storage/storage.ts'
import { dataDirectoryOf } from '../local/security-files.ts'
import { killSelf, pendingDiskIo } from '../process/exit.ts'
import { diskDirectory } from './directories.ts'
import { listenNode, type NodePorts, stopNode } from './listen.ts'
import { createSecuredEnv, type SecurityOptions } from './node-env.ts'
import { type DisksEnv, openDisks, type OpenOptions } from './storage-disks.ts'

/** Deadline for the exit, even if a disk hangs. A clean shutdown times out before this. */
const endMs = 9000
const openGraceMs = 5000

/** The advertised addresses; a configured port of 0 is replaced by the one that was found. */
function advertised(config: StorageConfig, ports: NodePorts): readonly string[] {
  if (config.advertise.length === 0) return [ports.address]
  return config.advertise.map((address) => address.replace(/:0$/, `:${ports.port}`))
}

/**
 * Kills the process if an I/O is still outstanding `endMs` after `sinceMs`. Node.js waits for all file operations
 * before it exits, and one on a hung disk may never return. A shared process must first stop its other nodes.
 */
async function killIfHung(
  env: DisksEnv & Pick<OpenOptions, 'sharesProcess'>,
  sinceMs: number,
  why: string,
): Promise<void> {
  const { clock, log, underWay, sharesProcess } = env
  if (sharesProcess === true) return
  const begun = [...underWay]
  const hangs = (): boolean => begun.some((io) => underWay.has(io))
  while (hangs()) {
    if (clock.monotonicMs() - sinceMs >= endMs) {
      log.warn('a hung I/O ends the process', { why })
      killSelf()
    }
    await new Promise<void>((resolve) => clock.after(20, resolve))
  }
}

/**
 * Runs one storage node; resolves when it was `stopped` by a signal. Rejects with PORT_IN_USE, LOCKED, WRONG_CLUSTER,
 * INCOMPATIBLE_VERSION, CORRUPT, IO, USAGE or UNAUTHENTICATED when it cannot start or go on.
 */
export async function runStorageNode(
  config: StorageConfig,
  security: SecurityOptions,
  stopped: Promise<NodeJS.Signals>,
  options: Omit<OpenOptions, 'signal'> = {},
): Promise<void> {
  const { id, advertise } = config
  const { known } = options
  // These get the security marker. A known path does so only when it has turned out to hold the node's disk.
  const directories = config.disks.filter((path) => !known?.paths.includes(path))
  const env = {
    ...(await createSecuredEnv({ kind: 'storage', id, directories, addresses: advertise, ...security })),
    underWay: pendingDiskIo,
    sharesProcess: security.sharesProcess,
  }
  const stopping = new AbortController()
  const stop = (): void => stopping.abort()
  stopped.then(stop, stop)
  const opening = openDisks(env, config, { ...options, sharesProcess: env.sharesProcess, signal: stopping.signal })
  opening.catch(() => undefined)
  // A shared process may go on to start this node again, so disks that open soon must be closed.
  const interrupted = security.sharesProcess
    ? stopped.then((signal) => sleep(openGraceMs, signal, { ref: false }))
    : stopped
  const opened = await Promise.race([opening, interrupted]).catch(async (error: unknown) => {
    await killIfHung(env, env.clock.monotonicMs(), asStoreError(error, 'open the disks').message)
    throw error
  })
  if (typeof opened === 'string') {
    // Opening can take minutes. Nothing is served yet, and an interrupted start is as safe as a crash.
    env.log.info('storage node stops before its disks are open', { why: opened })
    await killIfHung(env, env.clock.monotonicMs(), opened)
    return
  }
  const { engines, faults, late, slow } = opened
  const host = { ...opened.host, driveOf: watchDrives(env, config.systemRoot) }
  for (const { path } of engines) if (known?.paths.includes(path)) directories.push(path)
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
  const node = createStorageNode(
    env,
    engines,
    { ...config, faults, late, slow, host, check, cpuUs, areIndexesIsolated, clusterId: known?.clusterId },
    (error) => fail(error),
  )
  env.metrics.onScrape(() => node.samples())
  let ports: NodePorts
  try {
    ports = await listenNode(
      config.listen,
      env,
      (server) => {
        node.bind(server)
        const disks = config.disks.map((path) => new BackupDisk(env, diskDirectory(path)))
        serveNewestBackup(server, env, disks, dataDirectoryOf(security.config.tls?.ca ?? ''))
      },
      () => node.notReady(),
      {
        cluster: () => known?.clusterId ?? engines.find(({ clusterId }) => clusterId !== undefined)?.clusterId,
        isPublicReason: (reason) => known !== undefined && reason === noDiskReason,
      },
    )
  } catch (error) {
    stop()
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
  stop()
  const endedMs = env.clock.monotonicMs()
  env.log.info('storage node stops', { why: typeof end === 'string' ? end : end.message })
  ports.server.setServing(false)
  await stopNode(env, ports, () => node.stop())
  await killIfHung(env, endedMs, typeof end === 'string' ? end : end.message)
  if (typeof end !== 'string') throw end
  env.log.info('storage node stopped')
}
