/** The files in the data directory through which a server directs bin/holdfast-launch. All releases share this format. */

import { fromUtf8, utf8 } from '../../base/bytes.ts'
import { isReleaseName } from '../../model/releases/release.ts'
import type { Files } from '../../ports/files.ts'

export type ReleaseFiles = Pick<Files, 'read' | 'write' | 'remove'>

export const releaseFileNames = {
  /** The release to start, and the one before it. */
  chosen: 'release',
  /** A release to try once, and the seconds that it gets. */
  next: 'release.next',
  /** The launcher renames `next` to this. It stays after a failed trial. */
  trial: 'release.trial',
} as const

/** Empty if the file is missing or damaged. */
export async function readRelease(files: ReleaseFiles, name: string): Promise<string> {
  const [line = ''] = (fromUtf8((await files.read(name)) ?? new Uint8Array()) ?? '').split('\n')
  return isReleaseName(line.trim()) ? line.trim() : ''
}

/** Makes every later start run `release`, and ends any trial. */
export async function chooseRelease(files: ReleaseFiles, release: string): Promise<void> {
  const before = await readRelease(files, releaseFileNames.chosen)
  if (before !== release) await files.write(releaseFileNames.chosen, utf8(`${release}\n${before && `${before}\n`}`))
  await files.remove(releaseFileNames.next)
  await files.remove(releaseFileNames.trial)
}

export function requestTrial(files: ReleaseFiles, release: string, trialMs: number): Promise<void> {
  return files.write(releaseFileNames.next, utf8(`${release}\n${Math.ceil(trialMs / 1000)}\n`))
}
