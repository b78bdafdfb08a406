// Makes TLS optional, which mysql2 can't. A connection is in plain text only if the server has said that it has no TLS, and never because
// a handshake has failed.
import { NO_TLS } from './mysql-errors.js';

type Connected = (error: (Error & { readonly code?: string }) | null, connection?: unknown) => void;

/** The parts of a `mysql2/promise` pool that the store uses. A pool connects only on demand. */
export interface DriverPool {
  readonly pool: { getConnection(done: Connected): void };
  end(): Promise<void>;
}

export class OptionalTlsPool implements DriverPool {
  readonly pool = { getConnection: (done: Connected): void => this.connect(done) };
  /** Reset by a failed connection, because a restarted server may have TLS, and need it. */
  private lacksTls = false;

  constructor(
    private readonly secure: DriverPool,
    private readonly plain: DriverPool,
  ) {}

  async end(): Promise<void> {
    await Promise.all([this.secure.end(), this.plain.end()]);
  }

  private connect(done: Connected): void {
    (this.lacksTls ? this.plain : this.secure).pool.getConnection((error, connection) => {
      if (error) this.lacksTls = error.code === NO_TLS;
      if (error?.code === NO_TLS) this.connect(done);
      else done(error, connection);
    });
  }
}
