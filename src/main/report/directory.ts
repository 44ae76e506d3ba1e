/** What a bug report takes from a data directory. It changes nothing there, and needs no running server. */

import { lstatSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { readBounded } from '../../config/small-file.ts'
import { tailOf } from '../local/logs.ts'

const filesMax = 100
const logsMax = 16
/** Of each log: this many last lines, and as many warnings and errors. */
const linesMax = 150
const logBytes = 1024 * 1024

function namesIn(directory: string): string[] {
  try {
    return readdirSync(directory).sort().slice(0, filesMax)
  } catch {
    return []
  }
}

/** Empty unless it is a readable regular file. Root must not follow a link that the server's user has made. */
export function textOf(path: string, read = (file: string): string => readBounded(file).toString()): string {
  try {
    return lstatSync(path).isFile() ? read(path) : ''
  } catch {
    return ''
  }
}

export function listFiles(dir: string): string[] {
  const below = (folder: string): string[] => namesIn(join(dir, folder)).map((name) => join(folder, name))
  return ['.', ...['.', 'meta', 'security', 'security/certs', 'logs'].flatMap(below)].map((name) => {
    const found = lstatSync(join(dir, name), { throwIfNoEntry: false })
    if (found === undefined) return `${name}: missing`
    return `${name}: mode ${found.mode.toString(8)}, uid ${found.uid}, ${found.size} bytes, ${found.mtime.toISOString()}`
  })
}

/** The options are paths, names and addresses. */
export function savedSettings(dir: string): unknown {
  for (const name of ['server.json', 'server.json.copy']) {
    try {
      const { options, disks, unfinished, refusal } = JSON.parse(textOf(join(dir, name))) as Record<string, unknown>
      return { from: name, options, disks, unfinished, refusal }
    } catch {
      // The next copy may be intact.
    }
  }
  return { error: 'server.json is missing, unreadable or damaged' }
}

/** Without audit records, which name users, keys and objects. */
export function recentLines(text: string): string[] {
  const lines = text.split('\n').filter((line) => line !== '' && !line.includes('"event":"audit"'))
  const earlier = lines.slice(0, -linesMax).filter((line) => !/"level":"(info|debug)"/.test(line))
  return [...earlier.slice(-linesMax), ...lines.slice(-linesMax)]
}

export function recentLogs(dir: string): Record<string, string[]> {
  const logs = join(dir, 'logs')
  const names = namesIn(logs).filter((name) => name.endsWith('.log') && !name.includes('audit'))
  const tail = (name: string): string => textOf(join(logs, name), (path) => tailOf(path, logBytes))
  return Object.fromEntries(
    names.slice(0, logsMax).map((name) => [name, recentLines(`${tail(`${name}.1`)}\n${tail(name)}`)]),
  )
}

function partsOf(secret: string): string[] {
  if (!/^https?:/.test(secret) || !URL.canParse(secret)) return [secret]
  const { hostname, pathname, search, password } = new URL(secret)
  return [secret, pathname, search, password, /\.[a-z]/.test(hostname) ? hostname : '']
}

/** The secrets that have no recognizable form. They are found by pattern, because a file may be damaged. */
export function storedSecrets(dir: string): string[] {
  const files = ['cluster.json', ...namesIn(join(dir, 'security')).map((name) => join('security', name))]
  const fields = files.flatMap((name) => [
    ...textOf(join(dir, name)).matchAll(/"(?:secret\w*|password|url)":\s*"((?:[^"\\]|\\.)+)"/g),
  ])
  return fields.flatMap(([, escaped = '']) => partsOf(escaped.replaceAll(/\\(.)/g, '$1')))
}
