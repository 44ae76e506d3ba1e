/**
 * `holdfast up`: runs a local cluster in the foreground, with one process per node or, with --single, all in this
 * process.
 */

import { join, relative } from 'node:path'
import { parseTime } from '../../cli/context.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import type { Store } from '../../sdk/api/types.ts'
import type { ConsoleServer } from '../commands/console.ts'
import { type OidcSettings, oidcSettings } from '../commands/console-oidc.ts'
import { consolePorts } from '../commands/console-ports.ts'
import { gatewayIn } from '../commands/share-command.ts'
import { makeDirectory } from '../process/directories.ts'
import { stopSignal } from '../process/stop-signal.ts'
import { typedCommand } from '../process/typed-command.ts'
import { camelCase } from '../service/command.ts'
import { followJobs } from '../supervisor/jobs.ts'
import { Supervisor } from '../supervisor/supervisor.ts'
import { type ClusterFile, clusterDirDefault, reviveSignal } from './cluster-file.ts'
import { gatewayPort, LocalGateway } from './gateway.ts'
import { LocalCluster } from './local-cluster.ts'
import { prepareSecurity, securityEntry, supervisorSecurity } from './secure.ts'
import { Startup } from './startup.ts'
import { planUp, plannedPort, repairWait, type UpPlan, upHost } from './up-plan.ts'

const readyDefault = '60s'
const singleLimits = 'all in one process, so a crash stops the whole cluster, and a failed disk loses its data'

async function sharesFilesystem(store: Store): Promise<boolean> {
  const status = await store.admin.status({ timeoutMs: 2000 }).catch(() => undefined)
  return status?.notices.some(({ code }) => code === 'FILESYSTEM_SHARED') === true
}

function readyLine(dir: string, cluster: ClusterFile, isShared: boolean): string {
  const zones = new Set(cluster.storage.map((node) => node.zone)).size
  const shownDir = relative(process.cwd(), dir) || '.'
  const at = `./${shownDir}` === clusterDirDefault ? '' : ` --dir ${shownDir}`
  const witnesses = cluster.meta.filter((node) => node.witness === true).length
  const beside = witnesses > 0 ? ' + witness' : ''
  const nodes = `${cluster.meta.length - witnesses} meta${beside}, ${cluster.storage.length} storage, ${zones} zones`
  const shared = isShared ? '; the nodes share a filesystem' : ''
  const single = cluster.single ? `; ${singleLimits}` : ''
  const page = cluster.console === undefined ? '' : `. Watch it at ${cluster.console}`
  const holdfast = typedCommand()
  const s3 = cluster.s3 && `. S3 is at ${cluster.s3.endpoint}, and "${holdfast} env${at}" prints its key`
  return `holdfast is ready (${nodes}; data in ${shownDir}; repair waits ${repairWait} here; one machine holds all replicas${shared}${single}). Try: "${holdfast} mb photos${at}" and then "echo hello | ${holdfast} put - photos/hello.txt${at}"${s3 ?? ''}${page}`
}

export interface UpOutput {
  readonly say: (line: string) => void
  /** Called when the cluster is ready. If undefined, a message goes to `say` instead. */
  readonly onReady?: ((cluster: ClusterFile) => void) | undefined
}

/** Starts the console. A failure is only reported. */
async function openConsole(
  ports: readonly number[],
  { dir, meta, secure, oidc }: UpPlan & { readonly oidc: OidcSettings | undefined },
  store: Store,
  say: (line: string) => void,
): Promise<ConsoleServer | undefined> {
  if (ports.length === 0) return undefined
  // Visitors of a secure cluster log in. `store` would give them the rights of this process.
  const cluster = secure ? { meta: meta.map(({ address }) => address), ca: securityEntry(dir).ca, oidc } : store
  try {
    const { serveConsole } = await import('../commands/console.ts')
    return await serveConsole(cluster, { host: upHost, ports, gateway: () => gatewayIn(dir) })
  } catch (error) {
    say(`there is no console: ${asStoreError(error, 'serve the console').message}`)
    return undefined
  }
}

/** Runs a local cluster until Ctrl-C or SIGTERM. Throws USAGE, IO, PORT_IN_USE, TIMEOUT or UNAVAILABLE. */
export async function runUp(
  flags: Readonly<Record<string, string | boolean | undefined>>,
  output: UpOutput,
): Promise<void> {
  const { say } = output
  const timeout = flags['timeout']
  const readyMs = parseTime(typeof timeout === 'string' ? timeout : readyDefault, '--timeout')
  const asked = flags['console']
  const planned = await planUp(flags)
  const oidc = oidcSettings((name) => flags[camelCase(name)], planned.secure === true)
  // The first meta node keeps its port, so the console keeps its URL.
  const ports = consolePorts(typeof asked === 'string' ? asked : undefined, plannedPort(planned.meta[0]?.address ?? ''))
  const s3Port = await gatewayPort(typeof flags['s3'] === 'string' ? flags['s3'] : undefined, planned)
  makeDirectory(join(planned.dir, 'logs'))
  const plan = await prepareSecurity(planned, process.env)
  for (const note of plan.notes) say(note)
  const signalled = stopSignal()
  const controller = new AbortController()
  const stopped = signalled.then(() => controller.abort())
  // Install the handler before cluster.json publishes this pid: an unhandled SIGUSR2 would kill the process.
  let revive = (): void => undefined
  process.on(reviveSignal, () => revive())
  const supervisor = new Supervisor({ dir: plan.dir, single: plan.single === true, say })
  const gateway = new LocalGateway(plan, s3Port, supervisor, say)
  const cluster = new LocalCluster(plan, gateway, supervisor, say)
  const startup = new Startup(plan, cluster, say, controller.signal, readyMs)
  cluster.start('meta')
  // The client loads while the meta nodes start.
  const { openStore } = await import('../open-store.ts')
  const meta = plan.meta.map((node) => node.address)
  const store = await openStore({ meta, ...supervisorSecurity(plan) }, { retryMs: readyMs, sessions: false })
  let startingGateway: Promise<void> | undefined
  let startingConsole: Promise<ConsoleServer | undefined> | undefined
  let following: Promise<unknown> | undefined
  try {
    await startup
      .run(store, timeout === undefined, (status) => {
        startingGateway = gateway.start(store, status, controller.signal)
        startingConsole = openConsole(ports, { ...plan, oidc }, store, say)
      })
      .catch((error: unknown) => {
        if (!controller.signal.aborted) throw asStoreError(error, 'start the cluster')
      })
    await startingGateway
    cluster.console = (await startingConsole)?.url
    cluster.save()
    if (!controller.signal.aborted) {
      if (output.onReady === undefined) say(readyLine(plan.dir, cluster.content(), await sharesFilesystem(store)))
      else output.onReady(cluster.content())
    }
    following = Promise.all([
      cluster.follow(store, controller.signal),
      followJobs(
        store,
        supervisor,
        () => cluster.replicatorArguments(),
        { choose: async () => cluster.archiver() },
        controller.signal,
      ),
    ])
    if (plan.single !== true) revive = () => cluster.revive()
    const failure = await Promise.race([stopped, cluster.watch()])
    if (typeof failure === 'string') throw new StoreError('UNAVAILABLE', failure, { outcome: 'definite' })
  } finally {
    revive = () => undefined
    controller.abort()
    cluster.console = undefined
    await (await startingConsole)?.close()
    await Promise.all([startingGateway, following])
    await store.close()
    await cluster.stop()
  }
  say('stopped')
}
