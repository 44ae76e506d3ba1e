/** The cluster and client interfaces that each system in the metadata benchmark implements. */

/** A member's process. */
export interface MemberProcess {
  readonly id: string
  readonly address: string
  readonly pid: number
}

/** Three members on this machine, each its own process, with fsync on. */
export interface Contender {
  readonly kind: 'holdfast' | 'etcd'
  /** The name in the results. */
  readonly name: string
  readonly members: readonly MemberProcess[]
  /** The member that leads now. */
  leader(): Promise<MemberProcess>
  /** Kills or pauses a member. */
  signal(id: string, signal: 'SIGKILL' | 'SIGSTOP' | 'SIGCONT'): Promise<void>
  /** Starts a killed member again, with its data. */
  restart(id: string): Promise<void>
  stop(): Promise<void>
}

/** One client connection. Calls may be concurrent, and each resolves when acknowledged. */
export interface Connection {
  put(key: string): Promise<void>
  /** Linearizable. */
  read(key: string): Promise<void>
  close(): Promise<void>
}
