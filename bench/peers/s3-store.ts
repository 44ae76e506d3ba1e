/** A running S3 store on loopback, as the benchmarks see it. */

export interface S3Access {
  /** Each is `host:port`. Clients spread their connections over them. */
  readonly endpoints: readonly string[]
  /** PEM. The endpoints speak HTTPS if it is set. */
  readonly ca?: string | undefined
  readonly accessKeyId: string
  readonly secretAccessKey: string
}

export interface S3Store extends S3Access {
  /** The pid of every server process, by its name. */
  readonly pids: Readonly<Record<string, number>>
  /** The directories that hold data and metadata. */
  readonly dataDirectories: readonly string[]
  /** How long after its start the store needs before it takes full load. */
  readonly settleMs?: number
  /** It is also called when the benchmark ends (`stopAtEnd`). */
  stop(): Promise<void>
}

export const region = 'us-east-1'
