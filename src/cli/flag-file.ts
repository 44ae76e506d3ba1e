/** Reads the small file that a flag names, or asks for the secret in its place. */

import { readSmallFile } from '../config/small-file.ts'
import { StoreError } from '../model/errors.ts'
import { quote } from '../model/names.ts'
import type { Surroundings } from './context.ts'

/** Longer than any valid secret or URL. */
const lineMax = 16_384

export function readFlagFile(flag: string, path: string): string {
  try {
    return readSmallFile(path)
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    throw new StoreError('USAGE', `${flag} ${quote(path)} cannot be read (${code ?? message})`, { cause: error })
  }
}

async function firstLine(input: Surroundings['stdin']): Promise<string> {
  const decoder = new TextDecoder()
  let text = ''
  for await (const piece of input) {
    text += decoder.decode(Buffer.from(piece), { stream: true })
    if (text.includes('\n') || text.length > lineMax) break
  }
  return text.split('\n', 1)[0] ?? ''
}

/** Reads a secret from the terminal without showing it, or else from the first line of stdin. */
export function askSecret({ promptSecret, stdin }: Surroundings, prompt: string): Promise<string> {
  return promptSecret?.(prompt) ?? firstLine(stdin)
}
