logger:
  enable: true
  level: info
  format: compact
  # Loco's default filter drops the relay's logs.
  override_filter: loco_rs=info,loco_example=info,sea_orm_migration=info,hare_seaorm=info

server:
  binding: 127.0.0.1
  port: 5150
  host: http://localhost

workers:
  mode: BackgroundAsync

database:
  uri: <%= get_env(name="DATABASE_URL", default="sqlite://library.sqlite?mode=rwc") %>
  enable_logging: false
  connect_timeout: 5000
  idle_timeout: 60000
  min_connections: 1
  max_connections: 16 # more than the relay's `concurrency`
  auto_migrate: true

settings:
  events_file: <%= get_env(name="EVENTS_FILE", default="events.log") %>
