/** The names of an archive's files (docs/formats/archive.md). */

export const folders = { packs: 'packs/', tables: 'tables/', points: 'points/' } as const
export const randomNameBytes = 16
/** Only a directory has these two. */
export const markerName = 'holdfast-archive'
export const temporaryFolder = 'tmp/'

/** Packs have subfolders, because MinIO reads a whole folder to list the versions of one file. */
export function dataFileName(folder: string, randomHex: string): string {
  return folder === folders.packs ? `${folder}${randomHex.slice(0, 2)}/${randomHex.slice(2)}` : folder + randomHex
}

/** The names under which a file is stored. Tables and points are stored twice. */
export function copiesOf(name: string): string[] {
  return name.startsWith(folders.packs) ? [name] : [name, `${name}.copy`]
}

/** True for a pack or a table file. Other files in their folders are not ours. */
export function isDataFile(name: string): boolean {
  return /^(packs\/[\da-f]{2}\/[\da-f]{30}|tables\/[\da-f]{32}(\.copy)?)$/.test(name)
}

export function pointName(id: string): string {
  return `${folders.points}${id}.point`
}

export function pointIdOf(name: string): string | undefined {
  return /^points\/([\w-]{1,64})\.point(\.copy)?$/.exec(name)?.[1]
}

/** The HKDF info of a file's key, which binds the file to its name. */
export function keyLabelOf(name: string): string {
  return `holdfast archive file ${name}`
}
