/** The directories in which this machine may have a `holdfast server`: those of its systemd unit, and those of running processes. */

import { readdirSync, readFileSync, statSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { clusterDirDefault } from '../local/cluster-file.ts'

export const installedDefault = '/var/lib/holdfast'
const unit = 'systemd/system/holdfast-server.service'
const dataFlag = /--data[= ]\s*(?:"([^"]+)"|'([^']+)'|([^\s"']+))/g

/** Empty if the file is missing, unreadable or not a regular one. */
function textOf(path: string): string {
  try {
    return statSync(path).isFile() ? readFileSync(path, 'utf8') : ''
  } catch {
    return ''
  }
}

function namesIn(directory: string): string[] {
  try {
    return readdirSync(directory).sort()
  } catch {
    return []
  }
}

/** The uid of the user that the manual creates. */
export function serviceUser(etc: string): number | undefined {
  const uid = /^holdfast:[^:]*:(\d+):/m.exec(textOf(join(etc, 'passwd')))?.[1]
  return uid === undefined ? undefined : Number(uid)
}

/** The last `--data` of the unit, its overrides and SERVER_FLAGS. Only root can write those. */
export function installedDirectory(etc: string): string {
  const overrides = namesIn(join(etc, `${unit}.d`)).flatMap((name) =>
    name.endsWith('.conf') ? `${unit}.d/${name}` : [],
  )
  const text = [unit, ...overrides, 'holdfast/server.env'].map((name) => textOf(join(etc, name))).join('\n')
  const last = [...text.replaceAll(/^\s*[#;].*$/gm, '').matchAll(dataFlag)].at(-1)
  return resolve('/', last?.[1] ?? last?.[2] ?? last?.[3] ?? installedDefault)
}

function assigned(words: readonly string[], name: string): string | undefined {
  const values = words.flatMap((word, at) => {
    if (word === name) return words[at + 1] ?? []
    return word.startsWith(`${name}=`) ? word.slice(name.length + 1) : []
  })
  return values.at(-1)
}

function directoryOfProcess(proc: string): string | undefined {
  const words = textOf(`${proc}/cmdline`).split('\0')
  const isServer = /(^|\/)(holdfast|cli\.js)$/.test(words[words.indexOf('server') - 1] ?? '')
  // The servers of a temporary cluster have this flag.
  if (!isServer || words.includes('--end-with-stdin')) return undefined
  // Not normalized, because ".." must apply to the target of the link.
  const fromCwd = (path: string): string => (path.startsWith('/') ? path : `${proc}/cwd/${path}`)
  const config = assigned(words, '--config')
  const configured =
    config && /(?:^|[{,])\s*"?data"?\s*:\s*["']?([^"'\n,}#]+)/m.exec(textOf(fromCwd(config)))?.[1]?.trim()
  const given = assigned(words, '--data') ?? assigned(textOf(`${proc}/environ`).split('\0'), 'HOLDFAST_DATA')
  return fromCwd(given || configured || clusterDirDefault)
}

export function isServerProcess(pid: number): boolean {
  return textOf(`/proc/${pid}/cmdline`).split('\0').includes('server')
}

/** The servers that these users run. A command line is only a hint, which the directory must confirm. */
export function runningServers(users: ReadonlySet<number>): { readonly pid: number; readonly dir: string }[] {
  return namesIn('/proc').flatMap((name) => {
    if (!/^\d+$/.test(name)) return []
    const uid = Number(/^Uid:\s+(\d+)/m.exec(textOf(`/proc/${name}/status`))?.[1])
    const dir = users.has(uid) ? directoryOfProcess(`/proc/${name}`) : undefined
    return dir === undefined ? [] : { pid: Number(name), dir }
  })
}
