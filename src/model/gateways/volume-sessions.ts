/** What a command may ask of the gateway that keeps the sessions of a machine. See docs/design/volumes.md. */

/** The cluster version that sessions need. */
export const sessionsVersion = 7

/** A new session replaces one that has shown no sign of life for this long, while the cluster answered. */
export const sessionSilenceMs = 15_000

export interface SessionInfo {
  readonly volume: string
  /** 16 hexadecimal digits. */
  readonly id: string
  /** The NBD export, `VOLUME/ID`. */
  readonly exportName: string
  readonly size: number
  /** True for a snapshot. */
  readonly isReadOnly: boolean
  /**
   * `resuming`: requests wait for the cluster. `standby`: the other session of a migration has the volume until this one
   * gets a request. `dead`: every request gets EIO.
   */
  readonly state: 'active' | 'resuming' | 'standby' | 'dead'
  /** Why it is dead, or what it waits for. */
  readonly reason: string | null
  readonly connections: number
  /** Answered writes that may not be durable yet. */
  readonly spooledBytes: number
}

export interface BeginSessionOptions {
  /** Replaces any other client at once. */
  readonly force?: boolean | undefined
  /** Joins the present session as the target of a live migration. */
  readonly incoming?: boolean | undefined
  readonly signal?: AbortSignal | undefined
}

export interface EndSessionOptions {
  /** Gives up the writes that cannot be flushed within a few seconds. */
  readonly force?: boolean | undefined
  readonly signal?: AbortSignal | undefined
}

export interface EndedSession {
  readonly id: string
  /** Why answered writes may be missing from the volume. Null after a last flush. */
  readonly loss: string | null
}

/** `begin` and `end` wait out an outage until their signal aborts. */
export interface SessionControl {
  /**
   * Returns this machine's session of the volume, and begins one if there is none or it is dead. Rejects with
   * CONDITION_FAILED and the reason `attached` if another client is alive or a migration shares it, and with INCOMPATIBLE_VERSION below version 7.
   */
  begin(volume: string, options?: BeginSessionOptions): Promise<SessionInfo & { readonly isNew: boolean }>
  /** Flushes, frees the volume and forgets the session. Null if this machine has none. If it rejects, the session stays. */
  end(volume: string, options?: EndSessionOptions): Promise<EndedSession | null>
  /** Needs no cluster. */
  list(): Promise<SessionInfo[]>
}
