#!/bin/sh
# A street lamp on MQTT, made of mosquitto's clients: sh lamp.sh [ID]
lamp=fleet.lamp/${1:-mqtt}
options="-h ${MQTT_HOST:-127.0.0.1} -p ${MQTT_PORT:-1883}"

publish() { mosquitto_pub $options -t "$lamp/$1" -m "$2"; }

while sleep 1 && kill -0 $$ 2>/dev/null; do # as long as this script runs; a day has a minute
	second=$(($(date +%s) % 60))
	publish lux $(((second < 30 ? 30 - second : second - 30) * 3))
done &

mosquitto_sub $options -i "$lamp" -t "$lamp/desired/#" -t "$lamp/call/#" -F '%t %p' | while read -r topic value; do
	name=${topic#"$lamp"/*/}
	case "$topic $value" in
	*" ") ;; # deleted, because it is done
	*/desired/*) publish "$name" "$value" ;;
	*/call/*) publish "result/$name" '"done"' ;;
	esac
done
