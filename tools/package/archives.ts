/** Packs a release as a .deb or as a tarball. Both give every file to root, also when another user builds them. */

import { execFileSync } from 'node:child_process'
import { readFileSync, renameSync } from 'node:fs'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { cpus } from './architecture.ts'
import { checksums, filesBelow, linkTree, put, template } from './files.ts'
import { type Release, sizeKiB } from './tree.ts'

export const compressions = {
  best: { deb: ['-Zxz'], tar: ['-I', 'gzip -9n'], suffix: 'tar.gz' },
  fast: { deb: ['-Zgzip', '-z1'], tar: ['-I', 'gzip -1n'], suffix: 'tar.gz' },
  none: { deb: ['-Znone'], tar: [], suffix: 'tar' },
} as const

export interface Packing {
  /** On the filesystem of the release's tree. */
  readonly out: string
  readonly compression: keyof typeof compressions
  readonly maintainer?: string | undefined
}

/** dpkg needs this field, and the project has no address. The domain is reserved for names that do not exist. */
const noMaintainer = 'Holdfast local build <no-address@holdfast.invalid>'
/** dpkg deletes these files at an upgrade, so nothing runs from here. */
const payload = '/usr/lib/holdfast'

const maintainerScripts = {
  preinst: `install | upgrade) check_installable; check_space ${payload} ;;`,
  postinst: `configure) add_release ${payload} link; activate_release ;;`,
  prerm: 'remove) stop_units ;;',
  postrm: 'remove) remove_package ;;\npurge) purge_package ;;',
}

/** The newest version of glibc that a binary of the release names. */
function neededGlibc(tree: string): string {
  const minors = filesBelow(tree)
    .filter((file) => file.startsWith('node/') || file.endsWith('.node'))
    .flatMap((file) => [...readFileSync(join(tree, file), 'latin1').matchAll(/\0GLIBC_2\.(\d+)/g)])
  return `2.${Math.max(...minors.map(([, minor]) => Number(minor)))}`
}

function control(release: Release, root: string, maintainer: string): string {
  return `Package: holdfast
Version: ${release.version}
Architecture: ${release.architecture}
Maintainer: ${maintainer}
Installed-Size: ${sizeKiB(root)}
Depends: libc6 (>= ${neededGlibc(release.tree)}), libatomic1, libgcc-s1, libstdc++6, iproute2, passwd
Recommends: keepalived, nftables, smartmontools
Section: net
Priority: optional
Description: replicated block and object store
 Holdfast serves S3 and block volumes from the disks of one or more machines.
 It verifies every read, and repairs lost or damaged copies by itself.
 .
 This package has the server, the command line and their own Node.js.
 Installing it restarts nothing, and purging it deletes no data.
`
}

function changelog(version: string, maintainer: string): string {
  const seconds = process.env['SOURCE_DATE_EPOCH']
  const date = seconds === undefined ? new Date() : new Date(Number(seconds) * 1000)
  return `holdfast (${version}) unstable; urgency=medium

  * The changes are listed in ${payload}/CHANGELOG.md.

 -- ${maintainer}  ${date.toUTCString().replace('GMT', '+0000')}
`
}

/** Returns the file's path. The file appears only when it is complete. */
export function packDeb(release: Release, { out, compression, maintainer = noMaintainer }: Packing): string {
  const { tree, version, architecture } = release
  const root = `${tree}-deb`
  linkTree(tree, root + payload)
  for (const unit of release.units) {
    put(`${root}/lib/systemd/system/${unit}`, readFileSync(`${tree}/deploy/systemd/${unit}`))
  }
  put(`${root}/usr/share/man/man1/holdfast.1.gz`, readFileSync(`${tree}/deploy/holdfast.1.gz`))
  put(`${root}/usr/share/doc/holdfast/copyright`, template('copyright'))
  put(`${root}/usr/share/doc/holdfast/changelog.gz`, gzipSync(changelog(version, maintainer), { level: 9 }))
  put(`${root}/usr/share/lintian/overrides/holdfast`, template('lintian-overrides'))
  put(`${root}/DEBIAN/md5sums`, checksums(root, filesBelow(root), 'md5'))
  put(`${root}/DEBIAN/control`, control(release, root, maintainer))
  for (const [name, cases] of Object.entries(maintainerScripts)) {
    put(`${root}/DEBIAN/${name}`, `${release.lifecycle}case $1 in\n${cases}\nesac\n`, 0o755)
  }
  execFileSync('dpkg-deb', ['--root-owner-group', ...compressions[compression].deb, '--build', root, `${root}.part`])
  const file = join(out, `holdfast_${version}_${architecture}.deb`)
  renameSync(`${root}.part`, file)
  return file
}

/** Like `packDeb`. */
export function packTarball({ tree, version, architecture }: Release, { out, compression }: Packing): string {
  const { tar, suffix } = compressions[compression]
  const name = `holdfast-${version}-linux-${cpus[architecture]}`
  const entries = ['--sort=name', '--owner=0', '--group=0', '--numeric-owner', `--transform=s,^\\.,${name},`]
  execFileSync('tar', ['-c', ...tar, ...entries, '-f', `${tree}.part`, '-C', tree, '.'])
  const file = join(out, `${name}.${suffix}`)
  renameSync(`${tree}.part`, file)
  return file
}
