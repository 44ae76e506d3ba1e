/** Reads the file of `holdfast apply`, and the variables and files that it refers to. */

import { dirname, resolve as resolvePath } from 'node:path'
import type { ApplyFile } from '../../model/apply/file.ts'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import { isMissingFile, readSmallFile, smallFileBytesMax, UnsuitableFile } from '../small-file.ts'
import { parseYaml } from './yaml.ts'

const referencedMax = 16 * 2 ** 20

export interface ApplyFileOptions {
  /** The name of the file in messages. */
  readonly name?: string | undefined
  /** Where relative `file:` references start. Default: the file's directory, or for a text the working directory. */
  readonly directory?: string | undefined
  /** The variables for `env:` references. Default: those of this process. */
  readonly environment?: Readonly<Record<string, string | undefined>> | undefined
}

function invalid(message: string): never {
  throw new StoreError('INVALID_ARGUMENT', message)
}

function readFile(path: string, shown: string): string {
  try {
    return readSmallFile(path)
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    return invalid(
      `cannot read ${shown}: ${error instanceof UnsuitableFile ? message : isMissingFile(error) ? 'it does not exist' : code}`,
    )
  }
}

/** Parses YAML or JSON for `store.apply`, which checks the content. Throws INVALID_ARGUMENT. */
export function parseApplyFile(text: string, options: ApplyFileOptions = {}): ApplyFile {
  const { name = 'the file', directory = '.', environment = process.env } = options
  if (typeof text !== 'string') invalid('expected the text of a YAML or JSON document')
  if (Buffer.byteLength(text) > smallFileBytesMax) invalid(`${name} is larger than the limit of 1 MiB`)
  // A pipe can be read only once.
  const files = new Map<string, string>()
  let length = 0
  // A name of an unusual form may be the secret itself, so no error repeats it.
  const resolve: ApplyFile['resolve'] = (kind, given) => {
    if (kind === 'env') {
      const value = Object.hasOwn(environment, given) ? environment[given] : undefined
      return (
        value || invalid(`the environment variable ${/^[A-Z_][A-Z\d_]*$/.test(given) ? `${given} ` : ''}is not set`)
      )
    }
    const path = resolvePath(directory, given)
    const content =
      files.get(path) ?? readFile(path, /^\.*\/|\.[a-z]{1,6}$|^.{0,7}$/.test(given) ? quote(path) : 'this file')
    if (!files.has(path)) length += content.length
    if (length > referencedMax) invalid('the referenced files are larger than 16 MiB in all')
    files.set(path, content)
    return content
  }
  return { ...parseYaml(text, name), resolve }
}

/** Like `parseApplyFile`, for the file at `path`. */
export function readApplyFile(path: string, options: ApplyFileOptions = {}): ApplyFile {
  if (typeof path !== 'string') invalid('expected the path of a file')
  const { name = /\p{C}/u.test(path) ? quote(path) : path, directory = dirname(resolvePath(path)) } = options
  return parseApplyFile(readFile(path, name), { ...options, name, directory })
}
