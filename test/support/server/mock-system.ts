/** A mock of sysfs, udev's database, the mount table and smartctl, for `--system-root`. No real device is touched. */

import { execFileSync } from 'node:child_process'
import { appendFileSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'

const unit = readFileSync('deploy/systemd/holdfast-smart.service', 'utf8')

export class MockSystem {
  readonly root: string

  constructor(root: string) {
    this.root = root
    this.write('proc/self/mountinfo', '')
    this.write('bin/smartctl', `#!/bin/sh\nfor last; do :; done\n. "${root}/answers/\${last#/dev/}"\n`)
  }

  #place(name: string): string {
    const path = join(this.root, name)
    mkdirSync(dirname(path), { recursive: true })
    return path
  }

  write(name: string, text: string): void {
    writeFileSync(this.#place(name), text, { mode: 0o755 })
  }

  /** `name` is `sda`, or `sda/sda1` for a partition. `lower` has the names of the devices that it is built on. */
  device(name: string, number: string, files: Record<string, string> = {}, lower: readonly string[] = []): void {
    const folder = `sys/devices/${name}`
    const link = (to: string, from: string): void => symlinkSync(join(this.root, to), this.#place(from))
    for (const [file, text] of Object.entries({ dev: number, ...files })) this.write(`${folder}/${file}`, `${text}\n`)
    link(folder, `sys/dev/block/${number}`)
    link(folder, `sys/class/block/${basename(name)}`)
    if (name.includes('/')) this.write(`${folder}/partition`, '1\n')
    else link(folder, `sys/block/${name}`)
    for (const one of lower) link(`sys/devices/${one}`, `${folder}/slaves/${basename(one)}`)
  }

  mount(path: string, number: string, source = '/dev/root', type = 'ext4', options = 'rw'): void {
    const line = `30 1 ${number} / ${path.replaceAll(' ', '\\040')} rw shared:1 - ${type} ${source} ${options}\n`
    appendFileSync(join(this.root, 'proc/self/mountinfo'), line)
  }

  /** What smartctl prints for the drive from now on. */
  answer(name: string, output: object | string, code = 0): void {
    const text = typeof output === 'string' ? output : JSON.stringify(output)
    this.write(`answers/${name}`, `cat <<'END'\n${text}\nEND\nexit ${code}\n`)
  }

  /** One round of the shipped unit, with only its paths changed. */
  scan(): void {
    mkdirSync(join(this.root, 'run', /^RuntimeDirectory=(.*)/m.exec(unit)![1]!), { recursive: true })
    const command = /^ExecStart=.*while (.*?);/m.exec(unit)![1]!.replaceAll(' /', ` ${this.root}/`)
    execFileSync('/bin/sh', ['-c', command], { env: { PATH: `${this.root}/bin:${resolve('deploy')}:/usr/bin:/bin` } })
  }
}
