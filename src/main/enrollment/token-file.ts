/** Reads a join token. No flag takes one, because other users can read a command line. */

import type { Environment } from '../../config/environment.ts'
import { tokenVariable } from '../../config/options/server.ts'
import { isMissingFile, readSmallFile, UnsuitableFile } from '../../config/small-file.ts'
import { formatToken, parseToken } from '../../model/enrollment/token.ts'
import { StoreError } from '../../model/errors.ts'

function readFile(path: string): string {
  try {
    return readSmallFile(path)
  } catch (error) {
    if (/HF1W?\.[0-9a-f]{64}/.test(path)) {
      throw new StoreError('USAGE', 'the token file does not exist: give the path of a file, not the token itself')
    }
    const { code, message } = error as NodeJS.ErrnoException
    const reason = error instanceof UnsuitableFile ? message : isMissingFile(error) ? 'it does not exist' : code
    throw new StoreError('USAGE', `cannot read the token file ${JSON.stringify(path)}: ${reason}`, { cause: error })
  }
}

/** The token in `file`, or else the one in HOLDFAST_TOKEN. Throws USAGE. */
export function readToken(file: string | undefined, environment: Environment = process.env): string {
  if (file !== undefined) return formatToken(parseToken(readFile(file), `the token in ${JSON.stringify(file)}`))
  const text = environment[tokenVariable] ?? ''
  if (text !== '') return formatToken(parseToken(text, tokenVariable))
  const advice = `run "holdfast token create" on the cluster, and give --token-file or ${tokenVariable}`
  throw new StoreError('USAGE', `a join needs a token: ${advice}`)
}
