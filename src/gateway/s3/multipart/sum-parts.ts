/** Gets the checksums of an upload's parts in a given algorithm. It reads the parts that were stored without one. */

import type { ListedPart } from '../../../core/s3/multipart/part-list.ts'
import { isStoreError } from '../../../model/errors.ts'
import type { ChecksumAlgorithm } from '../../../model/objects/attributes.ts'
import type { PartEntry, UploadEntry } from '../../../sdk/api/upload-types.ts'
import type { S3Call } from '../call.ts'

export interface Completion {
  readonly upload: UploadEntry
  readonly listed: readonly ListedPart[]
  /** The stored parts that `listed` names. */
  readonly parts: readonly PartEntry[]
  readonly customerKey: Uint8Array | undefined
}

interface Summed {
  /** Each has a checksum of the algorithm. */
  readonly parts: readonly PartEntry[]
  /** The checksum of all bytes, if it was wanted and all parts could be read. */
  readonly whole: string | undefined
}

export async function sumParts(
  { store, signal, createDigest }: S3Call,
  { upload, listed, parts, customerKey }: Completion,
  algorithm: ChecksumAlgorithm,
  wantsWhole: boolean,
): Promise<Summed> {
  let whole = wantsWhole ? createDigest(algorithm) : undefined
  const sumOf = async (part: PartEntry): Promise<string> => {
    if (whole === undefined && part.checksum?.algorithm === algorithm) return part.checksum.value
    const sum = createDigest(algorithm)
    for await (const piece of await store.uploads.readPart(upload, part, { customerKey, signal })) {
      sum.update(piece)
      whole?.update(piece)
    }
    return sum.digest('base64')
  }
  const summed: PartEntry[] = []
  for (const [i, part] of parts.entries()) {
    const value = await sumOf(part).catch((error: unknown) => {
      // A leader of 0.4 cannot open a part. UploadPart has verified what it was given, and the ETag identifies those bytes.
      const given = listed[i]?.checksums.find((one) => one.algorithm === algorithm)
      if (given === undefined || !isStoreError(error) || error.code !== 'INCOMPATIBLE_VERSION') throw error
      whole = undefined
      return given.value
    })
    summed.push({ ...part, checksum: { algorithm, type: 'FULL_OBJECT', value } })
  }
  return { parts: summed, whole: whole?.digest('base64') }
}
