/** The content of the archive that `mc admin cluster iam export` writes. It holds secrets in clear. */

export interface MinioUser {
  /** Also the id of its key. */
  readonly name: string
  readonly secret: string
  readonly disabled: boolean
  readonly policies: readonly string[]
}

export interface MinioGroup {
  readonly name: string
  readonly disabled: boolean
  readonly members: readonly string[]
  readonly policies: readonly string[]
}

export interface MinioServiceAccount {
  readonly accessKeyId: string
  readonly secret: string
  /** A user, the root user, or a login of an identity provider. */
  readonly parent: string
  /** The parent's groups when the account was made. */
  readonly groups: readonly string[]
  /** The names of the claims in its token. */
  readonly claims: readonly string[]
  /** The JSON value that narrows its rights. Undefined: it has those of its parent. */
  readonly policy: unknown
  readonly disabled: boolean
  readonly label: string
  /** 0: never. */
  readonly expiresMs: number
}

export interface MinioArchive {
  /** Each document is a JSON value. */
  readonly policies: readonly { readonly name: string; readonly document: unknown }[]
  readonly users: readonly MinioUser[]
  readonly groups: readonly MinioGroup[]
  readonly serviceAccounts: readonly MinioServiceAccount[]
  /** The names that have policies but no record, such as the users and groups of LDAP. */
  readonly externalUsers: readonly string[]
  readonly externalGroups: readonly string[]
}
