/** The ports through which a machine runs its nodes and services. */

import type { ActionHandlers } from '../../model/enrollment/machine-actions.ts'
import type { Assignment, MachineNode } from '../../model/enrollment/machines.ts'
import type { Log } from '../../ports/log.ts'
import type { FloatingAddress } from '../address/floating-address.ts'
import type { MoveOptions } from '../enrollment/enrollment.ts'
import type { EndpointReport } from '../../model/endpoint/setting.ts'

/** A process that finds the cluster through the members that it was started with. */
export interface Client {
  /** As messages name it. */
  readonly title: string
  /** The addresses of the members at its last start. */
  readonly seeds: readonly string[]
  isReady(): Promise<boolean>
  /** Starts it again with the current assignment. */
  replace(whileStopped?: () => Promise<void>): Promise<void>
}

/** A process has ended that was not told to stop. */
export interface Death {
  readonly isMeta: boolean
  readonly restarts: boolean
  /** The code of its error, if that is known. */
  readonly reason: string
  readonly message: string
}

export interface Processes {
  watch(handlers: { readonly onChange: () => void; readonly onDeath: (death: Death) => void }): void
  /** Rejects unless the node's certificate is valid now. */
  checkCertificate(node: MachineNode): Promise<unknown>
  /** `acceptsEmpty` is asked at each start of the process. */
  startStorage(id: string, acceptsEmpty: () => boolean): Client
  /** Stops all but the meta node. Nothing is restarted afterwards. */
  stopClients(): Promise<void>
  stopAll(): Promise<void>
}

/** What a machine with the role `server` runs besides its nodes. */
export interface Services {
  /** Applies a changed key from the environment. Never rejects. */
  updateRootKey(signal: AbortSignal): Promise<void>
  /** Never rejects. */
  createBuckets(signal: AbortSignal): Promise<void>
  /** Tries until the cluster has accepted or refused the preset webhooks and the file of `--apply`. Never rejects. */
  applyFile(signal: AbortSignal): Promise<void>
  /** Then tries to apply the file's address and archives, until that succeeds. Never rejects. */
  finishFile(signal: AbortSignal): Promise<void>
  startGateway(id: string): Client
  startConsole(id: string): Client
  /** Runs a replicator while there is a job, until `signal` aborts. Calls `onOpen` when its client exists. */
  followJobs(id: string, onOpen: () => void, signal: AbortSignal): Promise<void>
}

export type MachineAddress = Pick<FloatingAddress, keyof FloatingAddress>

interface Contact {
  readonly log: Log
  readonly s3Names: readonly string[]
  readonly seeds: readonly string[]
}

/** The machine's enrollment in the cluster. */
export interface Membership {
  readonly assignment: Assignment
  readonly sealedCaKey: string | undefined
  readonly recordedAddress: string
  refreshSoon(): void
  move(options: MoveOptions): Promise<void>
  follow(
    options: Contact & {
      actions: ActionHandlers | undefined
      releases: (() => string) | undefined
      onAlerts: ((json: string) => void) | undefined
      address: MachineAddress | undefined
      endpointReport: (() => EndpointReport | undefined) | undefined
      lostMemberId: () => string | undefined
      checkIncarnation: (incarnation: number) => Promise<void>
      onChange: () => void
    },
    signal: AbortSignal,
  ): Promise<void>
}

export interface Member {
  readonly lostId: string | undefined
  follow(assignment: Assignment): Promise<void>
  restart(): Promise<void>
}

export interface Backups {
  /** The call that starts the backups resolves when they have stopped. */
  follow(assignment: Assignment, sealedCaKey: string | undefined): Promise<void>
  ready(): Promise<void>
  stop(): Promise<void>
}

/** What a machine tells its operator, its clients and its next start. */
export interface Reports {
  /** Writes cluster.json. Never throws. */
  publish(phase: { readonly isReady: boolean; readonly isStopping: boolean }): void
  /** Saves the options, which have now worked. */
  saveState(): Promise<void>
  ready(signal: AbortSignal): Promise<void>
}
