/** Writes the content of one file under a temporary name. */

import { open } from 'node:fs/promises'
import { type Attributes, attributesOfObject } from '../../../cli/data/local/attributes.ts'
import { smallFileBytes, writeSmallTemporary } from '../../../cli/data/local/small-files.ts'
import { type Directory, discard, temporaryPath, writeAll, writeTemporary } from '../../../cli/data/local/temporary.ts'
import type { Piece } from '../../../export/objects/volumes.ts'
import type { ExportFile, ObjectFacts } from '../../../export/run/target.ts'

/** As `holdfast get` sets them. The owner may always read, because a repeat compares the bytes. */
function attributesOf({ modifiedMs }: ExportFile, { metadata = {} }: ObjectFacts): Attributes {
  const stored = attributesOfObject(metadata)
  return {
    mode: stored.mode === undefined ? undefined : stored.mode | 0o400,
    modifiedMs: stored.modifiedMs ?? modifiedMs,
  }
}

async function* bytesOf(pieces: AsyncIterable<Piece>): AsyncGenerator<Uint8Array> {
  for await (const { bytes } of pieces) yield bytes
}

async function writeSparse(directory: Directory, size: number, pieces: AsyncIterable<Piece>): Promise<string> {
  const path = temporaryPath(directory)
  const handle = await open(path, 'wx')
  try {
    await handle.truncate(size)
    for await (const { offset, bytes } of pieces) await writeAll(handle, bytes, offset)
    await handle.close()
    return path
  } catch (error) {
    await handle.close().catch(() => undefined) // the first failure is the one to report
    await discard(path)
    throw error
  }
}

/** Resolves to its path. Nothing is left after a failure. */
export async function stage(
  directory: Directory,
  file: ExportFile,
  facts: ObjectFacts,
  pieces: AsyncIterable<Piece>,
): Promise<string> {
  if (file.kind === 'volume') return writeSparse(directory, file.size, pieces)
  const write = file.size <= smallFileBytes ? writeSmallTemporary : writeTemporary
  return (await write(directory, bytesOf(pieces), attributesOf(file, facts), undefined)).path
}
