/** Parses benchmark options that take words or counts. Rejects typos up front, rather than after a long run. */

import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import { StoreError } from '../../src/model/errors.ts'
import { quote } from '../../src/model/names.ts'

/** Throws USAGE. */
export function wordOf<Word extends string>(option: string, text: string, known: readonly Word[]): Word {
  const word = known.find((one) => one === text)
  if (word === undefined) throw new StoreError('USAGE', `${option} ${quote(text)} is unknown: use ${known.join(', ')}`)
  return word
}

/** Words with commas between them; none for an empty text. Throws USAGE. */
export function wordsOf<Word extends string>(option: string, text: string, known: readonly Word[]): Set<Word> {
  return new Set(text === '' ? [] : text.split(',').map((one) => wordOf(option, one, known)))
}

/** Throws USAGE. */
export function countOf(option: string, text: string): number {
  if (!/^[1-9]\d*$/.test(text)) throw new StoreError('USAGE', `${option} ${quote(text)} is no count: use 1 or more`)
  return Number(text)
}

/** Counts with commas between them. Throws USAGE. */
export function countsOf(option: string, text: string): number[] {
  return text.split(',').map((one) => countOf(option, one))
}

/** The absolute path of a built checkout. */
export function checkoutOf(option: string, path: string): string {
  if (existsSync(resolve(path, 'dist/src/main/cli.js'))) return resolve(path)
  throw new StoreError('USAGE', `${option} ${quote(path)} is not a built checkout: run "npm ci && npm run build" there`)
}
