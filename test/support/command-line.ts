/** Runs the CLI in this process, on any store. */

import type { Command } from 'commander'
import { runCli } from '../../src/cli/cli.ts'
// The command line loads these on demand, and virtual time would not wait for that.
import '../../src/cli/data/objects.ts'
import '../../src/cli/data/sync.ts'
import '../../src/cli/other-commands.ts'
import '../../src/cli/undo/erase.ts'
import type { Surroundings } from '../../src/cli/context.ts'
import type { Env } from '../../src/ports/env.ts'
import { createClient } from '../../src/sdk/client.ts'

export interface Said {
  readonly code: number
  readonly out: string
  readonly err: string
}

/** Runs `holdfast ARGS`: with an empty stdin, without logs and uninterrupted, unless `surroundings` says otherwise. */
export async function runHoldfast(
  args: readonly string[],
  surroundings: Pick<Surroundings, 'connect'> & Partial<Surroundings>,
  extend?: (program: Command, surroundings: Surroundings) => void,
): Promise<Said> {
  const out: Uint8Array[] = []
  let err = ''
  const all: Surroundings = {
    environment: {},
    stdout: { write: (text) => out.push(Buffer.from(text)) },
    stderr: { write: (text) => (err += text) },
    stdin: (async function* () {})(),
    // The caller may reuse the buffer once this has resolved.
    writeOut: async (bytes) => void out.push(Buffer.from(bytes)),
    recentLogs: () => [],
    onInterrupt: () => () => undefined,
    ...surroundings,
  }
  const code = await runCli(args, all, { version: '1.2.3', extend: (program) => extend?.(program, all) })
  return { code, out: Buffer.concat(out).toString(), err }
}

/** The same on a cluster in memory. */
export function runOnFake(
  { env }: { readonly env: Env },
  args: readonly string[],
  surroundings: Partial<Surroundings> = {},
): Promise<Said> {
  const connect: Surroundings['connect'] = async ({ sessions }) =>
    createClient(env, { meta: ['meta:7400'], retryMs: 2000, sessions })
  return runHoldfast(args, { connect, ...surroundings })
}

/** The document of a command that was given --json and succeeds. */
export async function jsonOf(running: Promise<Said>): Promise<Record<string, unknown>> {
  const { code, out, err } = await running
  if (code !== 0) throw new Error(`it ended with ${code}: ${err}`)
  return JSON.parse(out) as Record<string, unknown>
}
