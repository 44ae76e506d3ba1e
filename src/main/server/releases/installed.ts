/** The releases on this machine, and the files that choose among them. */

import { existsSync, readdirSync, readFileSync, renameSync, rmSync } from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { ioError, writePrivate } from '../../../config/private-file.ts'
import { isMissingFile, readSmallFile, UnsuitableFile } from '../../../config/small-file.ts'
import { syncDirectory } from '../../../drivers/fs/files.ts'
import { isReleaseName, type Release } from '../../../model/releases/release.ts'
import type { ReleaseFiles } from '../../../server/releases/files.ts'

const ownTree = resolve(fileURLToPath(new URL('../../../../../', import.meta.url)))
/** False for npm, a checkout and the image, which have one tree. */
export const hasReleaseTrees: boolean = basename(dirname(ownTree)) === 'releases' && isReleaseName(basename(ownTree))

/** Empty unless the tree is a whole release. */
function releaseIn(tree: string): Release[] {
  try {
    const { version, clusterVersion } = JSON.parse(readFileSync(join(tree, 'package.json'), 'utf8')) as Record<
      string,
      unknown
    >
    const name = hasReleaseTrees ? basename(tree) : String(version)
    if (!isReleaseName(name) || !existsSync(join(tree, 'bin/holdfast'))) return []
    return [{ name, clusterVersion: Number.isInteger(clusterVersion) ? Number(clusterVersion) : 0 }]
  } catch {
    return []
  }
}

/** Read at the start, because npm replaces the tree under a running server. */
export const runningRelease: string = releaseIn(ownTree)[0]?.name ?? '0.0.0'

export function installedReleases(): Release[] {
  const parent = dirname(ownTree)
  return hasReleaseTrees && existsSync(parent)
    ? readdirSync(parent).flatMap((name) => releaseIn(join(parent, name)))
    : releaseIn(ownTree)
}

export function releaseFiles(dir: string): ReleaseFiles {
  return {
    read: async (name) => {
      try {
        return Buffer.from(readSmallFile(join(dir, name)))
      } catch (error) {
        if (isMissingFile(error) || error instanceof UnsuitableFile) return undefined
        throw ioError('read', join(dir, name), error)
      }
    },
    write: async (name, bytes) => {
      writePrivate(join(dir, name), Buffer.from(bytes).toString(), renameSync)
      await syncDirectory(dir)
    },
    remove: async (name) => {
      try {
        rmSync(join(dir, name))
      } catch (error) {
        if (isMissingFile(error)) return
        throw ioError('remove', join(dir, name), error)
      }
      await syncDirectory(dir)
    },
  }
}
