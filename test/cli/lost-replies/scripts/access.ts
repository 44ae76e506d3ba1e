/** Commands on users, keys, policies, tokens and the security of the cluster. */

import { writeFile } from 'node:fs/promises'
import { zipOf } from '../../../config/minio/archives.ts'
import type { Credentials } from '../../../../src/model/access/security.ts'
import { checkOf, oldKey } from '../../../meta/keys/kit.ts'
import type { Script } from '../terminal.ts'

const policy = { Statement: [{ Effect: 'Allow', Action: 's3:GetObject', Resource: 'arn:aws:s3:::photos/*' }] }

const secretKey = 'a-secret-of-enough-length'
const minioUsers = {
  policies: { readonly: policy, staff: policy },
  users: { alice: { secretKey, status: 'enabled' }, former: { secretKey, status: 'disabled' } },
  groups: { staff: { status: 'enabled', members: ['alice'] } },
  svcaccts: { 'alice-job': { parent: 'alice', secretKey, status: 'on' } },
  user_mappings: { alice: { policy: 'readonly' } },
  group_mappings: { staff: { policy: 'staff' } },
}

const users: Script = {
  name: 'users, keys and policies',
  since: 4,
  storages: 0,
  run: async (t) => {
    const newKey = async (line: string, as?: Credentials): Promise<Credentials> => {
      const key = JSON.parse(await t.change(`${line} --json`, as && { as })) as Credentials
      await t.show('whoami', { as: key })
      return key
    }
    const ann = await newKey('user add ann')
    await t.change('user add ann', { code: 4 })
    await t.change('user add bob --no-key')
    await newKey('key add --label own', ann)
    const { accessKeyId } = await newKey('key add bob')
    for (const verb of ['disable', 'enable', 'revoke']) await t.change(`key ${verb} ${accessKeyId}`)
    await t.change(`policy put read ${await t.file('policy', policy)}`)
    await t.change('policy attach read ann')
    await t.change('grant ann read photos')
    await t.change('user limit ann 10')
    await t.change('user disable bob')
    await t.change('group add team ann')
    await t.change('group rm-user team ann')
    await t.change('role put ci --issuer https://issuer.invalid --audience holdfast --condition sub=ci --user ann')
    await t.show('user ls')
    await t.change('role rm ci')
    await t.change('group rm team')
    await t.change('policy detach read ann')
    await t.change('policy rm read')
    await t.change('user rm bob')
    await t.change('user rm bob', { code: 3 })
    await writeFile(`${t.dir}/iam.zip`, zipOf(minioUsers))
    await t.change(`migrate users ${t.dir}/iam.zip`)
    await t.change(`apply ${await t.file('file.yaml', 'buckets:\n  docs:\n    versioning: true\n')}`)
    await t.show('user ls')
    await t.show('ls')
  },
}

const ownRights: Script = {
  name: "changes that end the caller's own rights",
  since: 4,
  storages: 0,
  run: async (t) => {
    const admin = (name: string): Promise<Credentials> => t.near.admin.access.users.add(name, { policies: ['admin'] })
    const [ann, bob, eve, joe] = [await admin('ann'), await admin('bob'), await admin('eve'), await admin('joe')]
    await t.change(`key revoke ${ann.accessKeyId}`, { as: ann })
    await t.change('user rm bob', { as: bob })
    await t.change('policy detach admin eve', { as: eve })
    await t.change('user rm joe', { as: eve, code: 7 })
    await t.change('user rm joe', { as: ann, code: 7 })
    const statement = { Effect: 'Allow', Principal: { AWS: 'eve' }, Action: 's3:*', Resource: 'arn:aws:s3:::photos' }
    const share = `bucket policy photos ${await t.file('policy', { Statement: [statement] })}`
    await t.change(share, { as: joe })
    await t.change('bucket policy photos --remove', { as: eve, says: /photos/ })
    await t.show(share)
    await t.change('rb photos', { as: eve })
    await t.show('user ls')
    await t.show('ls')
  },
}

const security: Script = {
  name: 'the security mode, tokens and the master key',
  since: 4,
  storages: 0,
  mode: 'permissive',
  run: async (t) => {
    await t.show('user add admin --policy admin')
    await t.change('security set required --force', { as: 'anonymous', says: /required/ })
    await t.change('cert revoke gateway g1')
    await t.sdk(async ({ admin: { authority } }) => {
      await authority.import({ ca: 'the CA', caKey: 'its key' })
      await authority.noteMasterKeyExport(checkOf(oldKey))
    })
    const { id } = JSON.parse(await t.change('token create --json')) as { id: string }
    await t.change(`token revoke ${id}`)
    await t.show('token ls')
    await t.change(`master-key rotate ${t.dir}/new.key`, { says: /rotation +finished[^]*Keep/ })
    await t.change('master-key retire')
    await t.change('master-key cancel')
  },
}

export const accessScripts: readonly Script[] = [users, ownRights, security]
