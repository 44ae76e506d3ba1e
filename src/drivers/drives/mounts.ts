/** Reads the mount table, in the format of proc_pid_mountinfo(5). */

import { readFile, realpath } from 'node:fs/promises'
import { join } from 'node:path'

export interface Mount {
  readonly point: string
  /** `MAJOR:MINOR` of the whole filesystem. Unlike `st_dev`, it is the same in all subvolumes of Btrfs. */
  readonly number: string
  readonly type: string
  readonly source: string
  /** Those of the filesystem that have a value. */
  readonly options: ReadonlyMap<string, string>
}

function unescaped(text: string): string {
  return text.replaceAll(/\\([0-7]{3})/g, (_, code: string) => String.fromCharCode(Number.parseInt(code, 8)))
}

function parse(line: string): Mount[] {
  const found = /^\S+ \S+ (\S+) \S+ (\S+) .*? - (\S+) (\S*) ?(\S*)/.exec(line)
  if (found === null) return []
  const [, number = '', point = '', type = '', source = '', listed = ''] = found
  const options = new Map<string, string>()
  for (const [, name = '', value = ''] of listed.matchAll(/([^,=]+)=([^,]*)/g)) options.set(name, unescaped(value))
  return [{ point: unescaped(point), number, type, source: unescaped(source), options }]
}

/** The mount that holds `path`. `root` is the directory that holds proc. */
export async function mountOf(root: string, path: string): Promise<Mount | undefined> {
  const table = await readFile(join(root, 'proc/self/mountinfo'), 'utf8').catch(() => '')
  const real = await realpath(path).catch(() => path)
  return table
    .split('\n')
    .flatMap(parse)
    .filter(({ point }) => point === '/' || `${real}/`.startsWith(`${point}/`))
    .sort((a, b) => a.point.length - b.point.length)
    .at(-1)
}

/** The host that exports a share. Undefined for a local filesystem, and empty if the table does not name the host. */
export function serverOf({ type, source, options }: Mount): string | undefined {
  if (!/^(nfs4?|cifs|smb3|ceph|lustre|afs|fuse\.(sshfs|glusterfs|ceph-fuse))$/.test(type)) return undefined
  const [, inBrackets, plain] = /^(?:\/\/)?(?:[^@/:]*@)?(?:\[([^\]]+)\]|([^:/]+))[:/]/.exec(source) ?? []
  return options.get('addr') ?? inBrackets ?? plain ?? ''
}

/** True if the filesystem is a client of an object store, which may charge for reads. */
export function isObjectStore({ type, source }: Mount): boolean {
  return (
    /^fuse\b/.test(type) &&
    /rclone|s3fs|s3ql|gcsfuse|goofys|geesefs|blobfuse|juicefs|mountpoint-s3/i.test(type + source)
  )
}

export function isInMemory({ type }: Mount): boolean {
  return type === 'tmpfs' || type === 'ramfs'
}
