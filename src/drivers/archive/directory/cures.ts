/**
 * The command that lets this process use a directory.
 *
 * Invariants: no advice opens a home directory, or changes the owner of files that are not known to be an archive's.
 */

import { hostname, userInfo } from 'node:os'
import { shellWord } from '../../../base/shell-word.ts'
import { containerProgram } from '../../process/container.ts'
import type { AccessFacts } from './access-facts.ts'

export interface User {
  readonly uid: number
  readonly gid: number
  /** The package's user, whose server runs in the sandbox of the unit. */
  readonly isOfUnit: boolean
  /** The words that run a command as root, where this process sees its paths. */
  readonly asRoot: string
}

/** NFS gives this id to the files of a root whom it does not trust. */
const nobody = 65_534
/** Their mount options decide the owner of all files. */
const withoutOwners = /^(vfat|msdos|exfat|ntfs3?|fuseblk|cifs|smb3)$/
const homes = /^\/(home|root)(?=\/|$)/
/** PrivateTmp=, ProtectSystem= and ProtectHome= of the unit. */
const sandboxed = /^\/(tmp|var\/tmp|usr|etc|boot|efi|home|root|run\/user)(?=\/|$)/
const otherPlace = 'use a place in /mnt, /media or /srv'

function userName(): string | undefined {
  try {
    return userInfo().username
  } catch {
    // A container may run with an id that has no name.
    return undefined
  }
}

export function ownUser(): User {
  const isOfUnit = userName() === 'holdfast'
  const program = isOfUnit ? undefined : containerProgram()
  // By default, a container's host name is its id.
  const container = /^[0-9a-f]{12}$/.test(hostname()) ? hostname() : 'CONTAINER'
  const asRoot = program === undefined ? 'sudo' : `${program} exec -u root ${container}`
  return { uid: process.geteuid?.() ?? 0, gid: process.getegid?.() ?? 0, isOfUnit, asRoot }
}

function chown({ uid, gid, isOfUnit, asRoot }: User, path: string, isRecursive: boolean): string {
  return `${asRoot} chown ${isRecursive ? '-R ' : ''}${isOfUnit ? 'holdfast:' : `${uid}:${gid}`} ${shellWord(path)}`
}

function sandboxCure(path: string, { isOfUnit }: User): string | undefined {
  const [tree] = (isOfUnit && sandboxed.exec(path)) || []
  return tree && `the server's unit cannot keep files in ${tree}, so ${otherPlace}`
}

function mountCure({ mountType, mountPoint }: AccessFacts, { uid, gid }: User): string | undefined {
  const options = withoutOwners.test(mountType) ? '' : mountType.startsWith('fuse') ? 'allow_other,' : undefined
  if (options === undefined) return undefined
  return `${mountPoint} is ${mountType}, so add the options ${options}uid=${uid},gid=${gid} to its line in /etc/fstab, and mount it again`
}

function parentCure(parent: string, { asRoot }: User): string {
  const cause = `that user may not enter ${parent}`
  return `${cause}, so ${homes.test(parent) ? otherPlace : `run "${asRoot} chmod o+x ${shellWord(parent)}"`}`
}

function shareCure(path: string, { ownerUid, isArchive }: AccessFacts, user: User): string {
  const onServer = `run "chown ${isArchive ? '-R ' : ''}${user.uid}:${user.gid}" on that folder at the NFS server`
  const sameId = 'That user needs the same id on all machines'
  if (ownerUid !== nobody || isArchive)
    return `run "${chown(user, path, isArchive)}". If the share refuses root, ${onServer}. ${sameId}`
  const chmod = `"${user.asRoot} chmod 1777 ${shellWord(path)}", which lets every user add files there`
  return `the share maps root to nobody, so run ${chmod}. Or ${onServer}. ${sameId}`
}

/** For EACCES and EPERM in the archiver. */
export function writeCure(path: string, facts: AccessFacts, user: User): string {
  const { closedParent, mountType, isArchive } = facts
  const isAboveMount = closedParent !== undefined && closedParent.length < facts.mountPoint.length
  const cure = sandboxCure(path, user) ?? (isAboveMount ? undefined : mountCure(facts, user))
  if (cure !== undefined) return cure
  if (closedParent !== undefined) return parentCure(closedParent, user)
  if (mountType.startsWith('nfs')) return shareCure(path, facts, user)
  return `${isArchive ? '' : 'if it is only for the archive, '}run "${chown(user, path, isArchive)}"`
}

/** For EACCES and EPERM in a command that only reads. A new owner would lock the archiver out. */
export function readCure(path: string, facts: AccessFacts, user: User): string {
  if (facts.closedParent !== undefined) return parentCure(facts.closedParent, user)
  return (
    mountCure(facts, user) ?? `run "${user.asRoot} chmod o+rx ${shellWord(path)}". An archive's files are encrypted`
  )
}

/** For EROFS. The kernel also makes a failing filesystem read-only, so no command forces it back. */
export function readOnlyCure(path: string, { mountPoint }: AccessFacts, user: User): string {
  return (
    sandboxCure(path, user) ??
    `mount ${mountPoint} writable. If it was, "dmesg" shows why the kernel has stopped writes`
  )
}

/** For a path that does not exist yet. */
export function missingCure(path: string, facts: AccessFacts, user: User): string {
  const mkdir = `${user.asRoot} mkdir -p ${shellWord(path)}`
  const takesOwner = !facts.mountType.startsWith('nfs') && mountCure(facts, user) === undefined
  const command = takesOwner ? `${mkdir} && ${chown(user, path, false)}` : mkdir
  return sandboxCure(path, user) ?? `check that its disk or share is mounted, and run "${command}"`
}
