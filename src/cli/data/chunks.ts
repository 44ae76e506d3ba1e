/** `chunk put|get|stat|why|rm`: chunk-level access, for systems that keep their own manifests. */

import type { Command } from 'commander'
import { StoreError } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import { type CommonOptions, type Run, runWithStore, type Surroundings, withCommon } from '../context.ts'
import { showPath } from './local/names.ts'
import { openSource, writeTarget } from './local/files.ts'
import { showBytes, table } from '../format.ts'
import { showWhy } from '../admin/repair.ts'
import { showStripe } from './stripes.ts'
import { putOptions, type PutFlags } from '../put-options.ts'

const dryRunHelp = 'show what would be done, and change nothing'

interface ChunkFlags extends CommonOptions {
  readonly dryRun?: boolean
}

/** Reads at most one chunk. Throws INVALID_ARGUMENT for more. */
async function readChunkFile(run: Run, source: string): Promise<Uint8Array> {
  const buffer = new Uint8Array(limits.chunkBytesMax + 1)
  let length = 0
  if (source === '-') {
    for await (const piece of run.surroundings.stdin) {
      const bytes = typeof piece === 'string' ? Buffer.from(piece) : piece
      const room = bytes.subarray(0, buffer.length - length)
      buffer.set(room, length)
      length += room.length
      if (length === buffer.length) break
    }
  } else {
    const file = await openSource(source)
    try {
      const body = file.body()
      for (let got = 1; got > 0 && length < buffer.length; length += got) got = await body.fill(buffer.subarray(length))
    } finally {
      await file.close()
    }
  }
  if (length > limits.chunkBytesMax) {
    throw new StoreError(
      'INVALID_ARGUMENT',
      `a chunk has at most ${showBytes(limits.chunkBytesMax)}: use put for larger data`,
    )
  }
  return buffer.subarray(0, length)
}

export function addChunkCommands(program: Command, surroundings: Surroundings): void {
  const chunk = program.command('chunk').description('store and read single chunks of at most 8 MiB by id')
  withCommon(chunk.command('put <source>'))
    .description('store a file (or - for stdin) as one chunk; prints its id')
    .option('--replicas <n>', 'replicas, 1 to 8 (default: 3)')
    .option(
      '--write <concern>',
      'replicas that must be on disk before a write succeeds: all, quorum or one (default: quorum)',
    )
    .option('--dry-run', dryRunHelp)
    .action((source: string, flags: PutFlags & ChunkFlags) =>
      runWithStore(surroundings, flags, async (run) => {
        const { replicas, write } = putOptions(flags)
        const bytes = await readChunkFile(run, source)
        if (flags.dryRun === true) {
          return run.result({ size: bytes.length, dryRun: true }, `would store a chunk of ${showBytes(bytes.length)}`)
        }
        const id = await run.store.chunks.put(bytes, { ...run.limits, replicas, write })
        run.result({ id, size: bytes.length }, id)
      }),
    )
  withCommon(chunk.command('get <id> <target>'))
    .description('read a chunk into a file (or - for stdout)')
    .option('--dry-run', dryRunHelp)
    .action((id: string, target: string, flags: ChunkFlags) =>
      runWithStore(surroundings, flags, async (run) => {
        if (run.json && target === '-') throw new StoreError('USAGE', '--json and "-" both want stdout: name a file')
        const bytes = await run.store.chunks.get(id, run.limits)
        const result = { id, size: bytes.length, file: target }
        const text = `${showPath(target)}  ${showBytes(bytes.length)}`
        if (flags.dryRun === true) return run.result({ ...result, dryRun: true }, `would write ${text}`)
        if (target === '-') return run.surroundings.writeOut(bytes)
        await writeTarget(target, onePiece(bytes), run.limits)
        run.result(result, text)
      }),
    )
  withCommon(chunk.command('stat <id>'))
    .description('show a chunk and the locations of its replicas')
    .action((id: string, flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => {
        const found = await run.store.chunks.stat(id, run.limits)
        const facts = [
          ['chunk', found.id],
          ['size', showBytes(found.size)],
          ['root', found.root],
          ['target replicas', String(found.copies)],
          ['references', String(found.references)],
          ['pinned', found.pinned ? 'yes' : 'no'],
        ]
        const rows = found.replicas.map(({ node, disk, state }) => [node, String(disk), state])
        run.result(
          found,
          `${table([], facts)}\n\n${table(['NODE', 'DISK', 'STATE'], rows)}${showStripe(found.stripeDetails)}`,
        )
      }),
    )
  withCommon(chunk.command('why <id>'))
    .description('explain the state of each replica of a chunk, and any pending repair')
    .action((id: string, flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => {
        const found = await run.store.chunks.why(id, run.limits)
        run.result(found, showWhy(found) + showStripe(found.stripeDetails))
      }),
    )
  withCommon(chunk.command('rm <id>'))
    .description('unpin a chunk; its space is reclaimed later')
    .option('--dry-run', dryRunHelp)
    .action((id: string, flags: ChunkFlags) =>
      runWithStore(surroundings, flags, async (run) => {
        if (flags.dryRun === true) {
          const { references } = await run.store.chunks.stat(id, run.limits)
          if (references > 0)
            throw new StoreError('CONDITION_FAILED', `chunk ${id} cannot be removed: objects refer to it`)
          return run.result({ id, removed: false, dryRun: true }, `would remove chunk ${id}`)
        }
        await run.store.chunks.rm(id, run.limits)
        run.result({ id, removed: true }, `removed chunk ${id}`)
      }),
    )
}

async function* onePiece(bytes: Uint8Array): AsyncGenerator<Uint8Array, void, void> {
  yield bytes
}
