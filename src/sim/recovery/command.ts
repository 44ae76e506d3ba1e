/** One run of `holdfast server`. Composes the code of src/server from simulated ports, as src/main/server does from drivers. */

import { addressOf } from '../../model/address.ts'
import { memberAddresses } from '../../model/enrollment/machines.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import { createClient } from '../../sdk/client.ts'
import { Alerter } from '../../server/alerts/alerter.ts'
import { reportOldFiles, reportOldFilesOnce } from '../../server/backups/former-member.ts'
import { runKeeper } from '../../server/backups/keep-backups.ts'
import { MemberBackups } from '../../server/backups/member-backups.ts'
import { MachineDisks } from '../../server/disks/machine-disks.ts'
import { Enrollment } from '../../server/enrollment/enrollment.ts'
import { Member } from '../../server/member/member.ts'
import { checkNotOutdated, isOnlyMember, lostLine, metaIdentity, metaName } from '../../server/member/meta-directory.ts'
import { RestoreFollower } from '../../server/restore/follow-restore.ts'
import { MachineReleases } from '../../server/releases/machine-releases.ts'
import { type Action, actionOf } from '../../server/start/action.ts'
import { assignDisks, type DiskPlan } from '../../server/start/assign-disks.ts'
import { inspectDisks } from '../../server/start/inspect-disks.ts'
import { Machine, type MachineParts } from '../../server/start/machine.ts'
import { recallState, recordState } from '../../server/start/state-on-disks.ts'
import { closeAfter, firstPort, type RecoveryContext } from './context.ts'
import type { SimLauncher } from './launcher.ts'
import { openPorts, type ServerPorts } from './ports.ts'
import { initCluster, joinCluster, restoreCluster } from './setup.ts'
import { type ServerPlace, SimSupervisor } from './supervisor.ts'

export interface ServerFlags {
  readonly start?: Exclude<Action, 'restart'>
  /** The address of `--join`. */
  readonly join?: string | undefined
  readonly backup?: string | undefined
}

type LaunchedPlace = ServerPlace & { readonly launcher: SimLauncher; restart(): void }

export class ServerCommand {
  readonly stopping: AbortController = new AbortController()
  supervisor: SimSupervisor
  isReady = false
  readonly #context: RecoveryContext
  readonly #place: LaunchedPlace
  readonly #flags: ServerFlags
  #alerter: Alerter | undefined

  constructor(context: RecoveryContext, place: LaunchedPlace, flags: ServerFlags) {
    this.#context = context
    this.#place = place
    this.#flags = flags
    this.supervisor = new SimSupervisor(context, place)
  }

  /** Rejects with the error that the command would print. */
  async run(): Promise<void> {
    const { signal } = this.stopping
    try {
      while (await this.#runOnce()) {
        await this.supervisor.stopAll()
        if (!this.supervisor.host.alive) return
        this.supervisor.killAll()
        this.supervisor = new SimSupervisor(this.#context, this.#place)
      }
    } catch (error) {
      if (signal.aborted) return
      if (isStoreError(error)) await this.#alerter?.fail(error, false, signal)
      throw error
    } finally {
      await this.supervisor.stopAll()
      if (signal.aborted && this.#alerter !== undefined) await this.#alerter.stop()
    }
  }

  /** Resolves to true if the machine must start again, because it follows a restore. */
  async #runOnce(): Promise<boolean> {
    const { start, join = '', backup } = this.#flags
    const { signal } = this.stopping
    const ports = await openPorts({ context: this.#context, place: this.#place, supervisor: this.supervisor, signal })
    const { env, data, state } = ports
    if (start !== 'restore') this.#startAlerter(ports)
    const before = await Enrollment.open(ports.security)
    if (before !== undefined)
      await recallState(env, state, before.assignment, { dir: data.path, paths: ports.diskPaths })
    const action = actionOf({ dir: data.path, start }, state, before !== undefined)
    if (action === 'restore') return restoreCluster(ports, before, backup).then(() => false)
    if (action === 'init') return this.#serve(ports, await initCluster(ports))
    if (action === 'restart' && before !== undefined) return this.#serve(ports, before)
    if (state.current.refusal === 'unknown') await checkNotOutdated(data, Number.POSITIVE_INFINITY)
    const metaId = before === undefined ? (await metaIdentity(data))?.node : undefined
    return this.#serve(ports, await joinCluster(ports, join, metaId))
  }

  #startAlerter({ security, signal }: ServerPorts): void {
    const openPoster = this.#context.posterOf?.(this.#place.name, security.clock)
    if (openPoster === undefined) return
    const sendMail = (): Promise<never> =>
      Promise.reject(new StoreError('UNAVAILABLE', 'the simulator has no mail server'))
    const alerter = new Alerter({ ...security, openPoster, sendMail })
    signal.addEventListener('abort', () => void alerter.stop().catch((error: unknown) => this.#context.fail(error)))
    this.#alerter = alerter
  }

  async #serve(ports: ServerPorts, enrollment: Enrollment): Promise<boolean> {
    const { env, data, state } = ports
    const { host, say } = this.#place
    const { join } = this.#flags
    const { assignment } = enrollment
    this.#alerter?.follow(enrollment, env)
    const settings = { dir: data.path, disks: ports.diskPaths, acceptsEmpty: false }
    const plan = assignDisks(await inspectDisks(env, settings), assignment, state.current.disks, settings)
    if (join === undefined && isOnlyMember(assignment) && (await data.isEmpty(metaName))) {
      throw new StoreError('DATA_LOST', lostLine(data.path, assignment))
    }
    for (const warning of [...state.warnings, ...plan.warnings]) say(warning)
    const options = { host, port: firstPort, listenHost: host, s3Names: [], join, storageIds: [...plan.nodes.keys()] }
    const parts = this.#partsOf(ports, enrollment, plan, () => machine)
    const machine: Machine = new Machine(parts, { ...settings, ...options })
    const rejoin = async ([address = '']: readonly string[]): Promise<void> => void (await joinCluster(ports, address))
    const reportFiles = (meta: readonly string[], signal: AbortSignal): Promise<void> => {
      const store = createClient(env, { meta, sessions: false })
      const files = { clusterId: assignment.clusterId, machine: assignment.name, dir: data.path, disks: ports.disks }
      return closeAfter(store, reportOldFilesOnce(env, { ...files, withClient: (use) => use(store) }, signal))
    }
    const follower = new RestoreFollower({ env: ports.security, data, state, enrollment, say, rejoin, reportFiles })
    try {
      return await follower.run(machine, ports.signal)
    } catch (error) {
      if (isStoreError(error) && error.code === 'NOT_FOUND') await state.update({ refusal: 'unknown' })
      if (isStoreError(error) && error.details.reason === 'key-revoked') await state.update({ refusal: 'revoked' })
      throw error
    }
  }

  #partsOf(ports: ServerPorts, enrollment: Enrollment, plan: DiskPlan, machine: () => Machine): MachineParts {
    const { env, data, supervisor } = ports
    const { say } = this.#place
    const member = new Member(data, supervisor, say, async () => ports.backupDisks)
    const alerter = this.#alerter
    const backups = memberBackups(ports, () => machine().restartMember())
    const releases = machineReleases(ports, this.#place)
    const nodes = new Map(plan.nodes)
    const disks = new MachineDisks({
      // Each directory is a drive of its own.
      env: { ...env, mountPointOf: async (path) => path },
      dir: data.path,
      state: ports.state,
      assignment: () => enrollment.assignment,
      nodes,
      restart: (id, whileStopped) => machine().restartStorage(id, whileStopped),
      onChange: () => {},
    })
    supervisor.beforeRestart = () => member.settled()
    return {
      env,
      say,
      enrollment,
      member,
      checkIncarnation: (incarnation) => checkNotOutdated(data, incarnation),
      backups,
      releases,
      onAlerts: (json) => alerter?.configure(json),
      actions: {
        ...releases.actions,
        changeDisks: (change) => disks.change(change),
        backUp: () => backups.takeSoon(),
        ...(alerter && { testAlert: (input) => alerter.test(input) }),
      },
      processes: {
        watch: ({ onDeath }) => void (supervisor.onDeath = onDeath),
        checkCertificate: async () => {},
        startStorage: (id, acceptsEmpty) =>
          supervisor.startStorage(
            id,
            () => nodes.get(id) ?? [],
            () => enrollment.assignment,
            acceptsEmpty,
          ),
        stopClients: () => supervisor.stopClients(),
        stopAll: () => supervisor.stopAll(),
      },
      reports: {
        publish: ({ isReady, isStopping }) => void (this.isReady = isReady && !isStopping),
        saveState: () => recordState(env, ports.state, enrollment.assignment, ports.diskPaths, { refusal: undefined }),
        ready: async () => alerter?.ready(),
      },
    }
  }
}

function machineReleases({ env, supervisor }: ServerPorts, place: LaunchedPlace): MachineReleases {
  const { launcher, say } = place
  const { running, startedBy, faults } = launcher
  return new MachineReleases({
    env,
    say,
    running,
    startedBy,
    files: place.data.at('.').files.port(supervisor.host),
    installed: () => launcher.installed,
    problem: async () => (faults.has(running) || !supervisor.areNodesReady ? 'a node is not ready' : ''),
    restart: () => place.restart(),
  })
}

function memberBackups(
  { env, data, disks, place, context }: ServerPorts,
  restartMember: () => Promise<void>,
): MemberBackups {
  return new MemberBackups(async ({ memberId, assignment }, options, signal) => {
    const store = createClient(env, { meta: memberAddresses(assignment), sessions: false })
    const member = { net: env.net, address: addressOf(place.host, firstPort), clusterId: assignment.clusterId }
    // With a short log, every backup counts as large, so that the journal stands in for most of them.
    const large = context.compactEntries < 1000 ? { bytes: 0, intervalMs: 3 * context.backupMs } : undefined
    const own = { store, member, data, disks, large, intervalMs: context.backupMs }
    const former = { ...options, clusterId: assignment.clusterId, dir: data.path, disks }
    const running =
      memberId === undefined
        ? reportOldFiles(env, { ...former, withClient: (use) => use(store) }, signal)
        : runKeeper(env, { ...options, ...own, check: { memberId, restartMember } }, signal)
    await closeAfter(store, running)
  })
}
