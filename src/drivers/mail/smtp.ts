/** The SendMail port over nodemailer, which is loaded on first use. Each mail has its own connection. */

import { once } from 'node:events'
import { connect } from 'node:net'
import { StoreError } from '../../model/errors.ts'
import type { Mail, SendMail } from '../../ports/mail/mail.ts'

function reasonOf(error: unknown, { server }: Mail): string {
  const { code, message, responseCode } = error as Error & { code?: string; responseCode?: number }
  // The server's answer to a login may repeat what it was sent.
  if (code === 'EAUTH')
    return `the mail server refused the login (${responseCode ?? code}): check the user and the password`
  if (/wrong version number|packet length too long/.test(message))
    return `port ${server.port} does not start with TLS: write smtp:// for STARTTLS`
  if (/certificate/.test(message)) return `the mail server is not trusted (${message}): check its name, or give its CA`
  if (code === 'ETLS') return `the mail server does not offer TLS, which a password or a CA requires (${message})`
  return `the mail was not accepted (${message || code})`
}

export const sendMail: SendMail = async (mail, signal) => {
  const { server, password, ca, from, to, subject, text } = mail
  const { createTransport } = await import('nodemailer')
  // nodemailer takes no signal, so it gets a socket that has one.
  const socket = connect({ host: server.host, port: server.port, signal })
  const broken = new Promise<never>((_resolve, reject) => socket.on('error', reject))
  // A local relay often has a self-signed certificate, and would take this mail in plain text too.
  const isVerified = server.isImplicitTls || (password ?? ca) !== undefined
  try {
    await Promise.race([once(socket, 'connect'), broken])
    const transport = createTransport({
      connection: socket,
      host: server.host,
      port: server.port,
      secure: server.isImplicitTls,
      requireTLS: isVerified,
      tls: { ca, rejectUnauthorized: isVerified },
      ...(password !== undefined && { auth: { user: server.user, pass: password }, forceAuth: true }),
    })
    const headers = { 'Auto-Submitted': 'auto-generated' }
    const sent = transport.sendMail({ from: { name: 'Holdfast', address: from }, to: [...to], subject, text, headers })
    return (await Promise.race([sent, broken])).rejected
  } catch (error) {
    throw new StoreError('UNAVAILABLE', reasonOf(error, mail))
  } finally {
    socket.destroy()
  }
}
