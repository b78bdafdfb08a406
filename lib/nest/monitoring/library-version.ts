/** The version of nestjs-swarm. It's hard-coded because package.json isn't available in a bundle. */
export const LIBRARY_VERSION = '0.9.0';
