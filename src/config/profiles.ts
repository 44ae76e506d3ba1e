/**
 * Named profiles: how to reach each of a user's clusters. They are stored under $XDG_CONFIG_HOME/holdfast.
 *
 * Each profile is its own file, so commands that run at the same time cannot lose each other's changes.
 * Invariant: a file appears atomically and only its owner can read it.
 */

import { existsSync, linkSync, readdirSync, renameSync, rmSync } from 'node:fs'
import { isAbsolute, join } from 'node:path'
import { closest } from '../base/suggest.ts'
import { isAddress, metaAddresses } from '../model/address.ts'
import { StoreError } from '../model/errors.ts'
import { quote } from '../model/names.ts'
import { checkedSecurity, type SecuritySettings } from './client-security.ts'
import type { Environment } from './environment.ts'
import { ioError, writePrivate } from './private-file.ts'
import { isMissingFile, readSmallFile } from './small-file.ts'

export interface Profile extends SecuritySettings {
  /** Addresses of the meta nodes. */
  readonly meta: readonly string[]
}

const namePattern = /^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$/
const extension = '.json'

function readIfPresent(path: string): string | undefined {
  try {
    return readSmallFile(path)
  } catch (error) {
    if (isMissingFile(error)) return undefined
    throw ioError('read', path, error)
  }
}

function remove(path: string): void {
  try {
    rmSync(path, { force: true })
  } catch (error) {
    throw ioError('remove', path, error)
  }
}

/** Unknown keys are refused: a newer version may have stored a security setting, which must not be ignored. */
function parseProfile(text: string): Profile | undefined {
  try {
    const { meta, ca, credentials, certificate, ...unknown } = JSON.parse(text) as Profile
    const addresses = metaAddresses(meta)
    const isValid = addresses.length > 0 && addresses.every(isAddress) && Object.keys(unknown).length === 0
    return isValid ? { meta: addresses, ...checkedSecurity({ ca, credentials, certificate }) } : undefined
  } catch {
    return undefined
  }
}

export class Profiles {
  /** Undefined for a user without a home directory, who has no profiles. */
  readonly #directory: string | undefined

  constructor({ XDG_CONFIG_HOME: configHome = '', HOME: home = '' }: Environment) {
    // The XDG specification says to ignore a relative path.
    const base = [configHome, join(home, '.config')].find((path) => isAbsolute(path))
    this.#directory = base === undefined ? undefined : join(base, 'holdfast')
  }

  names(): string[] {
    if (this.#directory === undefined) return []
    const path = this.#path('profiles')
    try {
      const files = readdirSync(path).filter((file) => file.endsWith(extension))
      const names = files.map((file) => file.slice(0, -extension.length))
      return names.filter((name) => namePattern.test(name)).sort()
    } catch (error) {
      if (isMissingFile(error)) return []
      throw ioError('list', path, error)
    }
  }

  /** Throws USAGE when the profile does not exist or is not valid. */
  get(name: string): Profile {
    const path = this.#profilePath(name)
    const text = readIfPresent(path)
    if (text === undefined) throw this.#unknown(name)
    const profile = parseProfile(text)
    if (profile !== undefined) return profile
    const form = '{"meta": ["host:port", ...]}, and optionally "ca", "credentials" and "certificate"'
    throw new StoreError('USAGE', `${path} is not a valid profile: it must hold only ${form}`)
  }

  /** Throws CONDITION_FAILED when the profile exists, unless `replace` is set. */
  add(name: string, profile: Profile, replace: boolean): void {
    const path = this.#profilePath(name)
    if (!replace && existsSync(path)) {
      throw new StoreError('CONDITION_FAILED', `profile ${quote(name)} exists: add --replace to change it`)
    }
    writePrivate(path, `${JSON.stringify(profile, null, 2)}\n`, replace ? renameSync : linkSync)
  }

  remove(name: string): void {
    const path = this.#profilePath(name)
    if (!existsSync(path)) throw this.#unknown(name)
    if (this.defaultName() === name) this.setDefault(undefined)
    remove(path)
  }

  /** The profile that `holdfast profile use` selected. */
  defaultName(): string | undefined {
    if (this.#directory === undefined) return undefined
    const name = readIfPresent(this.#path('default-profile'))?.trim()
    return name === '' ? undefined : name
  }

  setDefault(name: string | undefined): void {
    const path = this.#path('default-profile')
    if (name === undefined) return remove(path)
    this.get(name)
    writePrivate(path, `${name}\n`, renameSync)
  }

  #path(...parts: string[]): string {
    if (this.#directory !== undefined) return join(this.#directory, ...parts)
    throw new StoreError('USAGE', 'profiles need a directory: set HOME or XDG_CONFIG_HOME to an absolute path')
  }

  #profilePath(name: string): string {
    if (namePattern.test(name)) return this.#path('profiles', name + extension)
    const rule = 'use up to 63 letters, digits, ".", "_" and "-", starting with a letter or digit'
    throw new StoreError('USAGE', `${quote(name)} is not a profile name: ${rule}`)
  }

  #unknown(name: string): StoreError {
    const near = closest(name, this.names())
    const hint = near === undefined ? '' : ` (did you mean ${near}?)`
    return new StoreError('USAGE', `there is no profile ${quote(name)}${hint}: see "holdfast profile ls"`)
  }
}
