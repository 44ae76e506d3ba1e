/** An enrolled member whose files are in memory, on a manual clock and with real certificates. */

import { randomBytes } from 'node:crypto'
import { toBase64 } from '../../../src/base/bytes.ts'
import { createAuthority, dayMs } from '../../../src/drivers/tls/issue.ts'
import { enrollmentEnv } from '../../../src/main/enrollment/compose.ts'
import { sealAuthority } from '../../../src/meta/enrollment/sealed-key.ts'
import type { Assignment } from '../../../src/model/enrollment/machines.ts'
import { fileNames, MachineFiles, nodesOfAssignment } from '../../../src/server/enrollment/files.ts'
import type { EnrollmentEnv } from '../../../src/server/enrollment/ports.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'
import { recordingLog } from '../../support/fakes/recording-log.ts'

const assignment: Assignment = {
  clusterId: 'ab'.repeat(16),
  name: 'a',
  role: 'server',
  host: '127.0.0.2',
  port: 7400,
  zone: 'default',
  storageIds: ['a'],
  member: { id: 'a', state: 'member' },
  members: [{ id: 'a', address: '127.0.0.2:7400' }],
}

export interface TestMember {
  readonly env: EnrollmentEnv
  readonly clock: ManualClock
  readonly files: MachineFiles
  readonly texts: Map<string, string>
}

/** Its CA lasts ten years, like one of release 0.4.0. */
export async function enrolledMember(): Promise<TestMember> {
  const [clock, texts] = [new ManualClock(), new Map<string, string>()]
  const directory: EnrollmentEnv['directory'] = {
    path: '/data/security',
    list: () => [...texts.keys()],
    read: (name) => texts.get(name),
    write: async (name, text) => void texts.set(name, text),
    remove: (name) => void texts.delete(name),
  }
  const env = { ...enrollmentEnv('/data'), clock, directory, log: recordingLog().log }
  const [files, key, masterKey] = [new MachineFiles(env), env.pki.generateKey(), randomBytes(32)]
  const lasting = (days: number) => ({ notBeforeMs: clock.wallMs(), notAfterMs: clock.wallMs() + days * dayMs })
  const ca = await createAuthority('test', lasting(3650))
  for (const node of nodesOfAssignment(assignment)) {
    const request = { role: node.role, node: node.id, hosts: [assignment.host], publicKey: key.publicKey }
    await files.writeCertificate(node, await env.pki.issue(ca, { ...request, ...lasting(365) }), key)
  }
  const copies = { ca: ca.cert, adminKey: '{"accessKeyId":"id","secretAccessKey":"secret"}\n' }
  texts.set(fileNames.ca, copies.ca).set(fileNames.adminKey, copies.adminKey).set(fileNames.key, key.pem)
  await files.addMasterKey(masterKey)
  const sealedKey = toBase64(sealAuthority({ crypto: env.crypto, masterKey }, randomBytes(12), ca))
  const authority = { cert: ca.cert, sealedKey, certificateMs: 365 * dayMs }
  await files.save({ assignment, certificatesTag: 'tag', copies, authority })
  return { env, clock, files, texts }
}
