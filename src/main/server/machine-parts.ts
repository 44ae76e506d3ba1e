/** Composes a machine from real processes and files. */

import { mountPointOf } from '../../drivers/drives/block-devices.ts'
import { createNodeEntropy } from '../../drivers/system/entropy.ts'
import { loadMaterial } from '../../drivers/tls/material.ts'
import { addressOf } from '../../model/address.ts'
import { type Assignment, memberAddresses } from '../../model/enrollment/machines.ts'
import { isStoreError } from '../../model/errors.ts'
import type { Env } from '../../ports/env.ts'
import type { Store } from '../../sdk/api/types.ts'
import type { Alerter } from '../../server/alerts/alerter.ts'
import { MachineFaults } from '../../server/drills/machine-faults.ts'
import type { Enrollment } from '../../server/enrollment/enrollment.ts'
import type { DisksEnv } from '../../server/start/inspect-disks.ts'
import type { Count } from '../../server/start/process-counts.ts'
import { Machine } from '../../server/start/machine.ts'
import type { Client, Processes, Reports, Services } from '../../server/start/ports.ts'
import { MachineDisks } from '../../server/disks/machine-disks.ts'
import { followSchedules } from '../../server/volumes/schedules.ts'
import { noDiskReason } from '../../storage/disks.ts'
import { serverArchiver } from '../archiver/of-server.ts'
import { serverTargets } from '../drill/server-targets.ts'
import { type ClusterFile, writeClusterFile } from '../local/cluster-file.ts'
import { httpOf, isReady } from '../local/node-http.ts'
import { isHung, unlessHung } from '../node/disks/hung-disks.ts'
import { threadsWanted } from '../node/disks/io-threads.ts'
import { followJobs } from '../supervisor/jobs.ts'
import { type ChildSpec, failureOf, type Supervisor } from '../supervisor/supervisor.ts'
import { firewallWarning } from './checks/firewall.ts'
import { localHost, ownAddresses } from './addresses.ts'
import { applyLateSections, applyStartFile, type StartFile } from './apply-file.ts'
import {
  certificateOf,
  consoleArguments,
  gatewayArguments,
  type Layout,
  replicatorArguments,
  storageArguments,
  storagePort,
} from './child-arguments.ts'
import { clusterFileOf } from './cluster-entry.ts'
import { memberBackups } from './member-backups.ts'
import { checkNotOutdated, type MetaMember } from './meta-member.ts'
import { withOwnClient } from './own-client.ts'
import { createBuckets, createWebhooks, openAsAdmin, type Presets } from './presets.ts'
import { composeReleases } from './releases/compose.ts'
import type { SavedState } from '../../server/start/saved-state.ts'
import { updateMinioKey } from './setup/minio-key.ts'
import { composeAddress } from './endpoint/floating.ts'
import { MachineEndpoint } from './endpoint/machine-endpoint.ts'
import { refreshBundle } from './endpoint/ca-bundle.ts'
import { publicEntry } from './endpoint/published.ts'

export interface MachineContext {
  readonly env: Pick<Env, 'clock' | 'log' | 'tasks'>
  readonly layout: Layout
  readonly state: SavedState
  readonly supervisor: Supervisor
  readonly member: MetaMember
  readonly alerter: Alerter
  readonly say: (line: string) => void
  /** False: no gateway, console or job. */
  readonly hasServices: boolean
}

export interface MachineStart extends MachineContext {
  readonly enrollment: Enrollment
  /** The disks of each storage node. */
  readonly disks: Map<string, readonly string[]>
  /** The storage nodes at the start. Each keeps its port while the machine runs, also if one before it is removed. */
  readonly storageIds: readonly string[]
  /** The empty directories that this start makes into disks. */
  readonly fresh: readonly string[]
  readonly disksEnv: DisksEnv
  /** Of the gateway. */
  readonly workers: Count
  readonly presets: Presets
  readonly startFile: StartFile | undefined
  /** `replicas`: how many a new object gets, if the cluster has said so. */
  readonly onReady: (cluster: ClusterFile, replicas: number | undefined) => void
}

interface ClientSpec extends Omit<ChildSpec, 'restarts' | 'args'> {
  /** The address whose admin port says whether it is ready. */
  readonly address?: string
  /** It starts at the first connection to this port. */
  readonly onDemandPort?: number
}

function startClient(start: MachineStart, spec: ClientSpec, args: (assignment: Assignment) => string[]): Client {
  const { supervisor, enrollment, layout } = start
  const client = {
    title: spec.title,
    seeds: [] as string[],
    // The machine's meta node and gateway serve even if it has no disk.
    isReady: async () => spec.address === undefined || (await isReady(httpOf(spec.address), noDiskReason)),
    replace: async (whileStopped?: () => Promise<void>) => {
      const running = supervisor.children.find(({ id, kind }) => id === spec.id && kind === spec.kind)
      if (running !== undefined) await supervisor.replace(running, whileStopped)
    },
  }
  const child: ChildSpec = {
    ...spec,
    // A failed node may have left this process in any state, so the whole process must be restarted.
    restarts: !layout.settings.single,
    args: () => {
      client.seeds = memberAddresses(enrollment.assignment)
      return args(enrollment.assignment)
    },
  }
  if (spec.onDemandPort === undefined) supervisor.start(child)
  else supervisor.startOnConnection(child, layout.addresses.webListen, spec.onDemandPort)
  return client
}

function runningAssignment({ enrollment, storageIds }: MachineStart): Assignment {
  return { ...enrollment.assignment, storageIds }
}

function startStorage(start: MachineStart, id: string, acceptsEmpty: () => boolean): Client {
  const { layout } = start
  const disks = (): readonly string[] => start.disks.get(id) ?? []
  const port = storagePort(runningAssignment(start), id)
  const spec: ClientSpec = {
    id,
    kind: 'storage',
    title: `storage node ${id}`,
    logName: start.disks.size === 1 ? 'storage' : `storage-${id}`,
    // A hung disk blocks its share of the threads.
    defaults: {
      get UV_THREADPOOL_SIZE() {
        return String(Math.min(threadsWanted(disks().length, false), 1024))
      },
    },
    address: addressOf(localHost(layout.addresses.nodeListen), port),
  }
  const isKnown = (path: string): boolean =>
    !start.fresh.includes(path) || (start.state.current.disks[path] === id && !acceptsEmpty())
  return startClient(start, spec, (now) =>
    storageArguments(layout, now, {
      id,
      port,
      disks: disks(),
      known: disks().filter(isKnown),
      acceptsEmpty: acceptsEmpty(),
    }),
  )
}

function processesOf(start: MachineStart): Processes {
  const { supervisor, layout } = start
  return {
    watch: ({ onChange, onDeath }) => {
      supervisor.onChange = onChange
      supervisor.onDeath = (child, { title, restarts, kind }) =>
        onDeath({
          isMeta: kind === 'meta',
          restarts,
          reason: child.exitReason,
          message: `${title} ${failureOf(child)}`,
        })
    },
    checkCertificate: ({ role, id }) => loadMaterial(certificateOf(layout.settings, role, id)),
    startStorage: (id, acceptsEmpty) => startStorage(start, id, acceptsEmpty),
    stopClients: () => supervisor.stopAll('storage'),
    stopAll: () => supervisor.stopAll(),
  }
}

function servicesOf(start: MachineStart, onStore: (store: Store) => void): Services {
  const { env, layout, enrollment, supervisor, state, startFile, say } = start
  const { settings, addresses } = layout
  const members = (): string[] => memberAddresses(enrollment.assignment)
  const address = addressOf(localHost(addresses.webListen), addresses.s3Port)
  const open = (): Promise<Store> => openAsAdmin(settings.dir, members())
  const previous = state.current.applied
  return {
    updateRootKey: (signal) => updateMinioKey(start, signal),
    createBuckets: (signal) => createBuckets(start.presets, open, state, say, signal),
    applyFile: async (signal) => {
      // The file may subscribe buckets to them.
      await createWebhooks(start.presets, open, say, signal)
      if (startFile) await applyStartFile(startFile, open, start, signal)
    },
    finishFile: async (signal) => {
      if (startFile) await applyLateSections(startFile, open, { state, say, previous }, signal)
    },
    startGateway: (id) =>
      startClient(start, { id: 'gateway', kind: 'gateway', title: 'the S3 gateway', address }, (now) =>
        gatewayArguments(
          layout,
          now,
          id,
          [...start.disks.values()].flat().filter((path) => !isHung(path)),
          start.workers,
        ),
      ),
    startConsole: (id) =>
      startClient(
        start,
        { id: 'console', kind: 'gateway', title: 'the console', onDemandPort: addresses.consolePort },
        (now) => consoleArguments(layout, now, id),
      ),
    followJobs: (id, onOpen, signal) =>
      withOwnClient(env, members(), certificateOf(settings, 'gateway', id), async (store) => {
        onStore(store)
        onOpen()
        const archiver = serverArchiver(layout, () => enrollment.assignment, start.member)
        const isLeader = async (): Promise<boolean> =>
          (await store.admin.status({ signal })).meta.some(
            (one) => one.role === 'leader' && one.id === enrollment.assignment.member?.id,
          )
        await Promise.all([
          followJobs(store, supervisor, () => replicatorArguments(layout, enrollment.assignment, id), archiver, signal),
          followSchedules(env, { volumes: store.volumes, isLeader }, signal),
        ])
      }),
  }
}

function disksOf(start: MachineStart, restart: Machine['restartStorage']): MachineDisks {
  const { layout, state, enrollment } = start
  return new MachineDisks({
    env: {
      ...start.disksEnv,
      entropy: createNodeEntropy(),
      mountPointOf: (path) => unlessHung(path, () => mountPointOf(path)),
    },
    dir: layout.settings.dir,
    state,
    assignment: () => enrollment.assignment,
    nodes: start.disks,
    restart,
    onChange: (disks) => {
      layout.settings = { ...layout.settings, disks }
    },
  })
}

function reportsOf(start: MachineStart, machineDisks: MachineDisks, storeOf: () => Store | undefined): Reports {
  const { layout, supervisor, disks, say } = start
  const contentOf = (phase: Parameters<Reports['publish']>[0]): ClusterFile => {
    const { children } = supervisor
    const hasStopped = phase.isStopping && children.length === 0
    const state = {
      disks,
      children,
      isReady: phase.isReady,
      hasStopped,
      isMemberLost: start.member.lostId !== undefined,
    }
    return clusterFileOf(layout, runningAssignment(start), state)
  }
  let lastWritten = ''
  return {
    publish: (phase) => {
      try {
        const content = contentOf(phase)
        const text = JSON.stringify(content)
        if (text !== lastWritten) writeClusterFile(layout.settings.dir, content)
        lastWritten = text
        if (content.public?.mayBeProxy && content.security) refreshBundle(layout.settings.dir, content.security.ca)
      } catch (error) {
        say(isStoreError(error) ? error.message : `write cluster.json: ${(error as Error).message}`)
      }
    },
    saveState: () => {
      const change = { options: layout.settings.saved, addresses: ownAddresses(), refusal: undefined }
      return machineDisks.save(layout.settings.disks, change)
    },
    ready: async (signal) => {
      const asked = storeOf()?.admin.defaults.get({ timeoutMs: 2000, adaptiveTimeout: true, signal })
      const defaults = await asked?.catch(() => undefined)
      if (!signal.aborted) start.onReady(contentOf({ isReady: true, isStopping: false }), defaults?.currentReplicas)
      if (layout.settings.join === undefined) return
      storeOf()
        ?.admin.status({ signal })
        .then(({ nodes }) => firewallWarning(nodes))
        .then((warning) => warning && say(warning))
        .catch(() => undefined)
    },
  }
}

export function composeMachine(start: MachineStart): Machine {
  const { env, say, enrollment, member, layout } = start
  const { dir, join, acceptsEmpty } = layout.settings
  const { host, port, nodeListen: listenHost, webNames: s3Names } = layout.addresses
  if (enrollment.assignment.gatewayId === undefined && start.startFile !== undefined)
    say('--apply is ignored, because a storage machine has no admin key')
  const targets = serverTargets(
    layout,
    start.supervisor,
    () => enrollment.assignment,
    (id) => storagePort(runningAssignment(start), id),
  )
  start.alerter.consoleUrl = () => publicEntry(layout, enrollment.assignment).consoleUrl
  const endpoint = new MachineEndpoint(layout, () => enrollment.assignment)
  for (const warning of endpoint.report()?.warnings ?? []) say(warning)
  const backups = memberBackups(env, layout, () => machine.restartMember())
  const releases = composeReleases(start, targets)
  let store: Store | undefined
  const disks = disksOf(start, (id, whileStopped) => machine.restartStorage(id, whileStopped))
  const machine: Machine = new Machine(
    {
      env,
      say,
      enrollment,
      member,
      checkIncarnation: (incarnation) => checkNotOutdated(dir, incarnation),
      backups,
      releases,
      processes: processesOf(start),
      ...(start.hasServices && { services: servicesOf(start, (opened) => void (store = opened)) }),
      reports: reportsOf(start, disks, () => store),
      onAlerts: (json) => start.alerter.configure(json),
      address:
        start.hasServices && enrollment.assignment.role !== 'witness' ? composeAddress(start, endpoint) : undefined,
      endpointReport: () => endpoint.report(),
      actions: {
        ...endpoint.actions,
        changeDisks: (change) => disks.change(change),
        testAlert: (input) => start.alerter.test(input),
        ...new MachineFaults(env.clock, targets, say, () => releases.isRolling).actions,
        ...releases.actions,
        backUp: () => backups.takeSoon(),
      },
    },
    { dir, host, port, listenHost, s3Names, join, storageIds: [...start.disks.keys()], acceptsEmpty },
  )
  return machine
}
