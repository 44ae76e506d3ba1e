/** Reads a document that a command takes as a file, or from stdin for "-". */

import { createReadStream } from 'node:fs'
import { decodeText, smallFileBytesMax, UnsuitableFile } from '../../../config/small-file.ts'
import { StoreError } from '../../../model/errors.ts'
import type { Surroundings } from '../../context.ts'
import { fileError } from './files.ts'
import { encodeName, quotePath } from './names.ts'

export function inputName(path: string): string {
  return path === '-' ? 'standard input' : quotePath(path)
}

export async function readText({ stdin }: Surroundings, path: string): Promise<string> {
  const pieces: Buffer[] = []
  let bytes = 0
  try {
    for await (const given of path === '-' ? stdin : (createReadStream(encodeName(path)) as AsyncIterable<Buffer>)) {
      const piece = Buffer.from(given)
      bytes += piece.length
      if (bytes > smallFileBytesMax) throw new UnsuitableFile(`it is larger than ${smallFileBytesMax} bytes`)
      pieces.push(piece)
    }
    return decodeText(Buffer.concat(pieces))
  } catch (error) {
    if (error instanceof UnsuitableFile)
      throw new StoreError('INVALID_ARGUMENT', `${inputName(path)}: ${error.message}`)
    throw fileError(error, `read ${quotePath(path)}`)
  }
}
