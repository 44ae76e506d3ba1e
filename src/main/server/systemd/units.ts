/**
 * Installs the units of `holdfast server` and `volume attach` where no Debian package has brought them.
 *
 * Invariant: a unit that the operator has installed or edited is never replaced.
 */

import { createHash } from 'node:crypto'
import { chmodSync, existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { serverUnit } from './system.ts'

const deploy = fileURLToPath(new URL('../../../../../deploy', import.meta.url))
const localUnits = 'etc/systemd/system'
const packagedUnits = ['usr/lib/systemd/system', 'lib/systemd/system']
/** The digests of the units that the manual of release 0.4 told the operator to copy. */
const releasedDigests: readonly string[] = ['31ab4083a87a51f6']

function digestOf(text: string): string {
  return createHash('sha256').update(text).digest('hex').slice(0, 16)
}

function marked(text: string): string {
  return `# Installed by "holdfast server --systemd", with checksum ${digestOf(text)}.\n${text}`
}

function isUnedited(text: string, shipped: string): boolean {
  const body = text.slice(text.indexOf('\n') + 1)
  return text === shipped || text === marked(body) || releasedDigests.includes(digestOf(text))
}

/** A running script keeps its old file. */
function install(path: string, text: string, mode: number): void {
  if (existsSync(path) && readFileSync(path, 'utf8') === text) return
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(`${path}.part`, text, { flush: true })
  chmodSync(`${path}.part`, mode)
  renameSync(`${path}.part`, path)
}

function shippedUnit(name: string): string {
  return readFileSync(join(deploy, 'systemd', name), 'utf8')
}

/** The units that the server's unit wants. */
export function helperUnits(): string[] {
  return shippedUnit(`${serverUnit}.service`)
    .split('\n')
    .flatMap((line) => (line.startsWith('Wants=') ? (line.match(/holdfast-\S+/g) ?? []) : []))
}

/** Returns warnings. */
export function installUnits(
  root: string,
  names: readonly string[] = [`${serverUnit}.service`, ...helperUnits()],
): string[] {
  const isPackaged = packagedUnits.some((folder) => existsSync(join(root, folder, `${serverUnit}.service`)))
  const scripts = isPackaged ? [] : readdirSync(deploy).filter((name) => name.startsWith('holdfast-'))
  for (const name of scripts)
    install(join(root, 'usr/local/bin', name), readFileSync(join(deploy, name), 'utf8'), 0o755)
  return names.flatMap((name) => {
    const shipped = shippedUnit(name)
    const path = join(root, localUnits, name)
    const found = existsSync(path) ? readFileSync(path, 'utf8') : shipped
    // An empty unit is masked.
    if (found === '') return []
    if (!isUnedited(found, shipped)) {
      const advice = `For the unit of this release, remove it, repeat this command, and use "systemctl edit ${name}"`
      return `${path} has local changes, and is kept. ${advice}`
    }
    // A copy would hide the unit of the package.
    if (isPackaged) rmSync(path, { force: true })
    else install(path, marked(shipped), 0o644)
    return []
  })
}

/**
 * A witness has no disks and no floating address. A drop-in cannot take back `Wants=`, so each helper gets a condition.
 * It holds again if the machine becomes a server without `--systemd`.
 */
export function fitHelpers(root: string, dir: string, isWitness: boolean): void {
  const text = `[Unit]\nConditionPathExists=${join(dir, 'security/master.key').replaceAll('%', '%%')}\n`
  for (const name of helperUnits()) {
    const path = join(root, localUnits, `${name}.d/witness.conf`)
    if (isWitness) install(path, marked(text), 0o644)
    else rmSync(path, { force: true })
  }
}

/** systemd does not follow the link to the data directory when it orders the mounts, and StateDirectory= refuses it. */
export function allowLink(root: string, dir: string): void {
  const text = `[Unit]\nRequiresMountsFor=${JSON.stringify(dir).replaceAll('%', '%%')}\n[Service]\nStateDirectory=\n`
  install(join(root, localUnits, `${serverUnit}.service.d/data-link.conf`), marked(text), 0o644)
}
