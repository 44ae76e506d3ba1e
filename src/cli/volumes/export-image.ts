/** Writes a volume as a raw image. Only its data is read. A file gets holes for the rest, and other targets get zeros. */

import { stat } from 'node:fs/promises'
import { isStoreError, StoreError } from '../../model/errors.ts'
import type { Volume } from '../../sdk/api/volume-types.ts'
import { withSignal } from '../../sdk/call/scope.ts'
import { exitOfBrokenPipe, ExitWith, type Run } from '../context.ts'
import { fileError, withoutHoles, writeTarget } from '../data/local/files.ts'
import { flushFile } from '../data/local/flush.ts'
import { encodeName, quotePath } from '../data/local/names.ts'
import type { Piece } from '../data/local/temporary.ts'
import { imagePieces, type OnGap } from './image-pieces.ts'
import { deviceSize } from './raw-image.ts'

/** A device is overwritten in place, so one that is too small is refused before the first write. */
async function writeBlockDevice(run: Run, path: string, size: number, pieces: AsyncIterable<Piece>): Promise<void> {
  const doing = `write ${quotePath(path)}`
  try {
    const room = await deviceSize(path)
    if (room < size) throw new StoreError('NO_SPACE', `${doing}: the device has ${room} bytes, and ${size} are needed`)
    await writeTarget(path, pieces, run.limits)
    await flushFile(path)
  } catch (error) {
    throw fileError(error, doing)
  }
}

/** The process must outlive a reader that leaves, or the volume would stay marked as attached. */
async function writeStdout({ surroundings, limits }: Run, pieces: AsyncIterable<Piece>): Promise<void> {
  surroundings.surviveStdoutFailure?.()
  for await (const bytes of withoutHoles(pieces, limits.signal)) {
    await withSignal(surroundings.writeOut(bytes), limits.signal).catch((error: unknown) => {
      const isBrokenPipe = isStoreError(error) && (error.cause as NodeJS.ErrnoException | undefined)?.code === 'EPIPE'
      throw isBrokenPipe ? new ExitWith(exitOfBrokenPipe) : error
    })
  }
}

/** Exports to the file or device `path`, or to stdout for "-". Returns the number of bytes outside holes. */
export async function exportImage(run: Run, volume: Volume, path: string, onGap?: OnGap): Promise<number> {
  const progress = run.progress(`export ${volume.name}`, volume.size)
  let dataBytes = 0
  async function* counted(): AsyncGenerator<Piece> {
    for await (const piece of imagePieces(volume, run.limits, onGap)) {
      yield piece
      if (piece instanceof Uint8Array) dataBytes += piece.length
      progress.add(piece instanceof Uint8Array ? piece.length : piece.holeBytes)
    }
  }
  try {
    if (path === '-') await writeStdout(run, counted())
    else if ((await stat(encodeName(path)).catch(() => undefined))?.isBlockDevice() === true) {
      await writeBlockDevice(run, path, volume.size, counted())
    } else await writeTarget(path, counted(), run.limits)
  } finally {
    progress.end()
  }
  return dataBytes
}
