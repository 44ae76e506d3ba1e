/** Creates a volume from a raw image. The volume becomes ready only if the whole image was stored. */

import { stat } from 'node:fs/promises'
import { StoreError } from '../../model/errors.ts'
import type { FillSource } from '../../sdk/api/types.ts'
import type { CreateVolumeOptions, Volume, VolumeEntry } from '../../sdk/api/volume-types.ts'
import { withSignal } from '../../sdk/call/scope.ts'
import { type Run, type Surroundings, warn } from '../context.ts'
import { fileError, openSource } from '../data/local/files.ts'
import { encodeName, quotePath } from '../data/local/names.ts'
import { plural } from '../format.ts'
import { dataRuns, deviceSize } from './raw-image.ts'

const readBytes = 4 * 2 ** 20
const qcowMagic = Buffer.from('QFI\xfb', 'latin1')

interface Image {
  /** For messages. */
  readonly label: string
  /** Undefined for stdin and pipes. */
  readonly size: number | undefined
  readonly source: FillSource
  close(): Promise<void>
}

function stdinSource(stdin: Surroundings['stdin']): FillSource {
  const pieces = stdin[Symbol.asyncIterator]()
  let rest: Uint8Array = new Uint8Array(0)
  return {
    fill: async (into) => {
      while (rest.length === 0) {
        const step = await pieces.next()
        if (step.done === true) return 0
        rest = typeof step.value === 'string' ? Buffer.from(step.value) : step.value
      }
      const taken = rest.subarray(0, into.length)
      into.set(taken)
      rest = rest.subarray(taken.length)
      return taken.length
    },
  }
}

async function openImage({ stdin }: Surroundings, path: string): Promise<Image> {
  if (path === '-') return { label: 'stdin', size: undefined, source: stdinSource(stdin), close: async () => undefined }
  const label = quotePath(path)
  try {
    const stats = await stat(encodeName(path))
    if (stats.isDirectory()) throw fileError({ code: 'EISDIR' }, `read ${label}`)
    const size = stats.isBlockDevice() ? await deviceSize(path) : undefined
    const file = await openSource(path)
    return { label, size: size ?? file.size, source: file.body(), close: () => file.close() }
  } catch (error) {
    throw fileError(error, `read ${label}`)
  }
}

/** Fills `buffer` unless the image ends first, so that blocks stay aligned however a pipe splits them. */
async function readFully({ source, label }: Image, buffer: Buffer): Promise<Buffer> {
  let length = 0
  try {
    for (let count = -1; count !== 0 && length < buffer.length; length += count) {
      count = await source.fill(buffer.subarray(length))
    }
  } catch (error) {
    throw fileError(error, `read ${label}`)
  }
  return buffer.subarray(0, length)
}

function tooLarge({ label }: Image, size: number): StoreError {
  return new StoreError('INVALID_ARGUMENT', `${label} has more than ${plural(size, 'byte')}: give a larger --size`)
}

/** A write only fills the volume's memory table, which is uploaded while the next blocks are read. */
async function copyImage(run: Run, image: Image, volume: Volume): Promise<void> {
  const progress = run.progress(`import ${volume.name}`, image.size ?? volume.size)
  const buffer = Buffer.allocUnsafe(readBytes)
  let offset = 0
  try {
    for (;;) {
      const bytes = await withSignal(readFully(image, buffer), run.limits.signal)
      if (bytes.length === 0) break
      if (offset + bytes.length > volume.size) throw tooLarge(image, volume.size)
      if (offset === 0 && qcowMagic.equals(bytes.subarray(0, qcowMagic.length))) {
        warn(
          run.surroundings,
          `${image.label} looks like qcow2 and is stored as it is: "qemu-img convert" makes it raw`,
        )
      }
      for (const [start, end] of dataRuns(bytes)) {
        await volume.write(offset + start, bytes.subarray(start, end), run.limits)
      }
      offset += bytes.length
      progress.add(bytes.length)
    }
  } finally {
    progress.end()
  }
  // A pipe ends in the same way whether its writer has finished or failed.
  if (image.size !== undefined || offset === volume.size) return
  if (offset === 0) throw new StoreError('INVALID_ARGUMENT', `${image.label} is empty: nothing was imported`)
  warn(run.surroundings, `${image.label} ended after ${offset} of ${volume.size} bytes: the rest reads as zeros`)
}

/** Imports the file or device `path`, or stdin for "-". */
export async function importImage(
  run: Run,
  path: string,
  name: string,
  options: Pick<CreateVolumeOptions, 'replicas' | 'write'> & { readonly size: number | undefined },
): Promise<VolumeEntry> {
  const image = await openImage(run.surroundings, path)
  try {
    const size = options.size ?? image.size
    if (size === undefined) throw new StoreError('USAGE', `the size of ${image.label} is unknown: give --size`)
    if (image.size === 0) throw new StoreError('INVALID_ARGUMENT', `${image.label} is empty: nothing was imported`)
    if ((image.size ?? 0) > size) throw tooLarge(image, size)
    const fill = (volume: Volume): Promise<void> => copyImage(run, image, volume)
    return await run.store.volumes.create(name, { ...options, ...run.limits, size, fill })
  } finally {
    await image.close()
  }
}
