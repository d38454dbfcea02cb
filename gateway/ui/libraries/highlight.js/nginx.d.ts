declare const nginx: unknown; export default nginx;
