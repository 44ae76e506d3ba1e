/** Three machines of `holdfast server` with default options, at the addresses of the manual. */

import type { Credentials } from '../../../src/model/access/security.ts'
import type { Site } from '../guides/site.ts'
import type { Program } from './network.ts'

export const dataDirectory = '/var/lib/holdfast'
export const caPath: string = `${dataDirectory}/security/certs/ca.pem`
export const serverCommand: string = `sudo -u holdfast holdfast server --data ${dataDirectory}`

/** Resolves to their terminals when the cluster is healthy. */
export async function startServers(site: Site): Promise<Program[]> {
  const code = `sudo useradd --system holdfast; sudo install -d -o holdfast ${dataDirectory}`
  await site.run({ code, machines: [1, 2, 3] })
  const first = await site.serve(site.machine(1), `${serverCommand} --init`)
  const tokenFile = `${dataDirectory}/join-token`
  const token = await site.machine(1).run(`sudo cat ${tokenFile}`)
  await site.run({ code: `sudo -u holdfast tee ${tokenFile}`, machines: [2, 3] }, token)
  const join = `${serverCommand} --join 10.0.0.1 --token-file ${tokenFile}`
  const others = await Promise.all([2, 3].map((number) => site.serve(site.machine(number), join)))
  await site.untilHealthy(site.machine(1), 'sudo holdfast status')
  return [first, ...others]
}

export async function adminKeyOf(site: Site): Promise<Credentials> {
  const text = await site.machine(1).run(`sudo cat ${dataDirectory}/security/admin-key.json`)
  const { accessKeyId, secretAccessKey } = JSON.parse(text) as Credentials
  return { accessKeyId, secretAccessKey }
}
