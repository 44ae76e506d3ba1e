/**
 * An operator's command that is run repeatedly. A run that times out is killed and reported as such. No new run starts
 * while its process still exists.
 */

export interface CommandEnd {
  /** Undefined if the command timed out or did not start. */
  readonly exitCode: number | undefined
  /** The last line that it wrote, or why there is no exit code. */
  readonly line: string
}

export interface Command {
  /** Never rejects. */
  run(limitMs: number): Promise<CommandEnd>
  /** Kills the running command. */
  stop(): void
}
